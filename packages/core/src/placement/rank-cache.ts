import type { Sip64 } from '../base/siphash.ts';

/** A power of two, and more than a cluster can have members. */
const slots = 32_768;

/**
 * Caches the best member by placement hash, because most requests come from users who have just sent one. The cache is direct-mapped and a
 * collision overwrites, so it needs no sweep and stays at 256 KB.
 */
export class RankCache {
  /** Two words per slot: the hash's high half, and its low half with the slot bits replaced by the member's index plus 1. */
  readonly #words = new Int32Array(2 * slots);

  /** The member's index, or -1. All 64 bits of the hash are compared. */
  find({ high, low }: Sip64): number {
    const slot = 2 * (low & (slots - 1));
    const found = this.#words[slot + 1] ?? 0;
    const isIts = this.#words[slot] === (high | 0) && ((found ^ low) & -slots) === 0;
    return isIts ? (found & (slots - 1)) - 1 : -1;
  }

  keep({ high, low }: Sip64, place: number): void {
    const slot = 2 * (low & (slots - 1));
    this.#words[slot] = high;
    this.#words[slot + 1] = (low & -slots) | (place + 1);
  }
}
