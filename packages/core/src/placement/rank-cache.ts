import type { Sip64 } from '../base/siphash.ts';

/** A power of two, and more than a cluster can have members. */
const slots = 32_768;

/**
 * The best member for placements that were asked for lately, by their hash: most requests come from users who have just
 * sent one. Each hash has one slot, and whoever comes last has it: nothing to sweep, and never more than 256 KB.
 */
export class RankCache {
  /** Two words a slot: the high half of the hash; the low one, with the member's place from 1 in the bits that chose the slot. */
  readonly #words = new Int32Array(2 * slots);

  /** The member's place, or -1. All 64 bits of the hash are compared. */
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
