import { randomBytes } from 'node:crypto';

/** Name, HMAC and AES key of session tickets as OpenSSL has them (RFC 5077 §4). */
const keyBytes = 48;
/** A leaked key decrypts recorded TLS 1.2 connections that used its tickets, so it is rotated hourly and never written to disk. */
export const ticketKeyMs = 3_600_000;

/** The key of TLS session tickets, one for all balancers: a client that comes back may meet any of them. */
export class TicketKeys {
  #key: Uint8Array = randomBytes(keyBytes);
  #sinceMs: number;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  get key(): Uint8Array {
    return this.#key;
  }

  /** Returns a new key if the current one has expired, else null. */
  renew(nowMs: number): Uint8Array | null {
    if (nowMs - this.#sinceMs < ticketKeyMs) return null;
    this.#sinceMs = nowMs;
    this.#key = randomBytes(keyBytes);
    return this.#key;
  }
}
