import { randomBytes } from 'node:crypto';

/** Name, HMAC and AES key of session tickets as OpenSSL has them (RFC 5077 §4). */
const keyBytes = 48;
/**
 * A key is used for so long. Whoever learns one can read recorded connections of TLS 1.2 that its tickets resumed: so it is
 * never on disk, and gone with its hour.
 */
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

  /** A fresh key once the present one has had its time, else null. */
  renew(nowMs: number): Uint8Array | null {
    if (nowMs - this.#sinceMs < ticketKeyMs) return null;
    this.#sinceMs = nowMs;
    this.#key = randomBytes(keyBytes);
    return this.#key;
  }
}
