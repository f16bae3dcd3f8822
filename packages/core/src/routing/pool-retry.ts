import { unreachable } from '../base/unreachable.ts';
import type { Outcome } from '../protocol/headers.ts';
import { decideOutcome, isHarmless, isIdempotent, type PriorResponse } from './retry.ts';

/**
 * What follows an attempt at a program that Limpet did not start. Nobody proves its death and it keeps no log of requests, so
 * less may be sent again than to a node (retry.ts): what certainly did not arrive, and once more what is as good twice as once.
 */

/** Attempts that an upstream may have run: the first, and one more. */
export const poolRunsMax = 2;
/** Connections that may fail before a request is given up. */
export const poolUnsentMax = 8;

/** How an attempt has ended without an answer that could be relayed. */
export type PoolAttemptEnd =
  /** No connection could be made: nothing was sent. */
  | { readonly kind: 'unsent' }
  | { readonly kind: 'broken'; readonly back: 'nothing' | 'head' | 'part'; readonly out: boolean }
  | { readonly kind: 'late' }
  /** What came back is no HTTP, or can be read in two ways. */
  | { readonly kind: 'malformed' };

export interface PoolRetryInput {
  readonly method: string;
  /** The whole body is at hand. */
  readonly replayable: boolean;
  readonly end: PoolAttemptEnd;
  /** Attempts so far that an upstream may have run, this one included when something was sent. */
  readonly runs: number;
  /** Connections so far that could not be made, this one included. */
  readonly unsent: number;
  /** Addresses in the pool that it could be sent to. */
  readonly addresses: number;
  /** What earlier attempts have brought back; null when certainly nothing has run before this one. */
  readonly prior: PriorResponse | null;
}

export type PoolRetryDecision =
  /** Part of an answer is out: end it so that the client sees that it is incomplete. */
  | { readonly kind: 'cut' }
  /** `pause`: every address has been tried, and only time can help. */
  | { readonly kind: 'again'; readonly prior: PriorResponse | null; readonly pause: boolean }
  | { readonly kind: 'respond'; readonly outcome: Outcome; readonly status: 502 | 503 | 504 };

export function decidePoolRetry(attempted: PoolRetryInput): PoolRetryDecision {
  const { end, method, replayable, prior, runs, unsent, addresses } = attempted;
  switch (end.kind) {
    case 'unsent': {
      const isHopeless = !replayable || unsent >= poolUnsentMax;
      // An earlier attempt may still run somewhere: nobody has seen it end.
      if (isHopeless)
        return { kind: 'respond', ...decideOutcome(prior, isHarmless({ method, mayRun: prior !== null })) };
      return { kind: 'again', prior, pause: unsent >= addresses };
    }
    case 'broken': {
      if (end.out) return { kind: 'cut' };
      const seen: PriorResponse = end.back === 'nothing' && prior !== 'head' ? 'nothing' : 'head';
      if (replayable && isIdempotent(method) && runs < poolRunsMax) return { kind: 'again', prior: seen, pause: false };
      return { kind: 'respond', ...decideOutcome(seen, false) };
    }
    case 'late':
      return { kind: 'respond', outcome: 'unknown', status: 504 };
    case 'malformed':
      return { kind: 'respond', ...decideOutcome(prior ?? 'nothing', false) };
    default:
      return unreachable(end);
  }
}
