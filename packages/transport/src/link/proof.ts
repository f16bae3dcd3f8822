import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';

/** Each handshake has new nonces, so that a proof cannot be replayed. */
const nonceBytes = 16;

/** Part of the MAC, so that one end's proof is not valid for the other. */
export type ProvingEnd = 'supervisor' | 'process';

export interface HandshakeTranscript {
  /** The connecting process, such as `app n2.3`. */
  readonly who: string;
  /** The connecting process's nonce. */
  readonly nonce: Uint8Array;
  /** The supervisor's nonce. */
  readonly challenge: Uint8Array;
}

export const randomNonce = (): Uint8Array => new Uint8Array(randomBytes(nonceBytes));

/** Proves knowledge of the key without revealing it. */
export function prove(key: Uint8Array, end: ProvingEnd, { who, nonce, challenge }: HandshakeTranscript): Uint8Array {
  const mac = createHmac('sha256', key);
  // Length prefixes keep different transcripts from concatenating to the same bytes.
  for (const part of [Buffer.from(`limpet greeting 1 ${end}`), Buffer.from(who), nonce, challenge]) {
    mac.update(`${part.length} `).update(part);
  }
  return new Uint8Array(mac.digest());
}

/** Compares in constant time. */
export function isProof(key: Uint8Array, end: ProvingEnd, transcript: HandshakeTranscript, proof: Uint8Array): boolean {
  const expected = prove(key, end, transcript);
  return proof instanceof Uint8Array && proof.length === expected.length && timingSafeEqual(proof, expected);
}

/** The supervisor's reply in a handshake. */
export interface Challenge {
  readonly nonce: Uint8Array;
  readonly proof: Uint8Array;
}

/**
 * The connecting process's side of the handshake. Messages must not be trusted until `isProven`. A newly started process has no keys yet,
 * and trusts any listener in the private folder.
 */
export class Prover {
  readonly #who: string;
  readonly #key: () => Uint8Array | null;
  #nonce: Uint8Array | null = null;
  #isProven = false;

  /** `who`: as `peerNameOf` spells it. */
  constructor(who: string, key: () => Uint8Array | null) {
    this.#who = who;
    this.#key = key;
  }

  /** Whether the peer of the current connection is trusted as the supervisor. */
  get isProven(): boolean {
    return this.#isProven;
  }

  /** Call for each new connection. Returns the nonce to send, or null while the process has no keys. */
  begin(): Uint8Array | null {
    this.#nonce = this.#key() === null ? null : randomNonce();
    this.#isProven = this.#nonce === null;
    return this.#nonce;
  }

  /** This end's proof; null if the peer has other keys. */
  answer(challenge: Challenge): Uint8Array | null {
    const key = this.#key();
    const nonce = this.#nonce;
    if (key === null || nonce === null) return null;
    const transcript: HandshakeTranscript = { who: this.#who, nonce, challenge: challenge.nonce };
    this.#isProven = isProof(key, 'supervisor', transcript, challenge.proof);
    return this.#isProven ? prove(key, 'process', transcript) : null;
  }
}

/** The `who` of a handshake, such as `app n2.3`. */
export const peerNameOf = (from: {
  readonly role: string;
  readonly name: string;
  readonly incarnation: number;
}): string => `${from.role} ${from.name}.${from.incarnation}`;

/** The supervisor's side of one handshake. */
export class Verifier {
  readonly #key: Uint8Array;
  #transcript: HandshakeTranscript | null = null;

  constructor(key: Uint8Array) {
    this.#key = key;
  }

  challenge(from: Parameters<typeof peerNameOf>[0], nonce: Uint8Array): Challenge {
    this.#transcript = { who: peerNameOf(from), nonce, challenge: randomNonce() };
    return { nonce: this.#transcript.challenge, proof: prove(this.#key, 'supervisor', this.#transcript) };
  }

  /** Each challenge allows only one try. */
  accepts(proof: Uint8Array | null): boolean {
    const transcript = this.#transcript;
    this.#transcript = null;
    return transcript !== null && proof !== null && isProof(this.#key, 'process', transcript, proof);
  }
}
