import type { ClientLimits } from '@limpet/core';
import { bodyCreditMs } from './limits.ts';

type BodyRateLimits = Pick<ClientLimits, 'bodyRate' | 'bodyGraceMs'>;

/** How a body comes that is awaited, against the slowest that it may. */
export class BodyRate {
  /** Bytes that it may still be behind. */
  #credit: number;
  #bytesRead: number;

  /** `bytesRead`: what is counted so far, of which only the growth matters. */
  constructor(bytesRead: number, { bodyRate, bodyGraceMs }: BodyRateLimits) {
    this.#credit = (bodyRate * bodyGraceMs) / 1000;
    this.#bytesRead = bytesRead;
  }

  /** It comes more slowly than it may, for longer than it has credit. `passedMs`: since it was last asked for. */
  isTooSlow(bytesRead: number, { bodyRate, bodyGraceMs }: BodyRateLimits, passedMs: number): boolean {
    const most = (bodyRate * Math.max(bodyGraceMs, bodyCreditMs)) / 1000;
    this.#credit = Math.min(most, this.#credit + bytesRead - this.#bytesRead - (bodyRate * passedMs) / 1000);
    this.#bytesRead = bytesRead;
    return this.#credit < 0;
  }
}
