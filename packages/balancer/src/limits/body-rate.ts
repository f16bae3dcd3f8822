import type { ClientLimits } from '@limpet/core';
import { bodyCreditMs } from './limits.ts';

type BodyRateLimits = Pick<ClientLimits, 'bodyRate' | 'bodyGraceMs'>;

/** Enforces the minimum transfer rate of a request body. */
export class BodyRate {
  /** Bytes by which the body may still fall behind the minimum rate. */
  #credit: number;
  #bytesRead: number;

  /** `bytesRead`: the counter's starting value. */
  constructor(bytesRead: number, { bodyRate, bodyGraceMs }: BodyRateLimits) {
    this.#credit = (bodyRate * bodyGraceMs) / 1000;
    this.#bytesRead = bytesRead;
  }

  /** True when the credit is used up. `passedMs`: time since the last call. */
  isTooSlow(bytesRead: number, { bodyRate, bodyGraceMs }: BodyRateLimits, passedMs: number): boolean {
    const most = (bodyRate * Math.max(bodyGraceMs, bodyCreditMs)) / 1000;
    this.#credit = Math.min(most, this.#credit + bytesRead - this.#bytesRead - (bodyRate * passedMs) / 1000);
    this.#bytesRead = bytesRead;
    return this.#credit < 0;
  }
}
