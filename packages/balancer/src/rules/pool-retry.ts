import type { Outcome } from '@limpet/core';
import { decideOutcome, isHarmless, isIdempotent, isSafe, type PriorResponse, unreachable } from '@limpet/core';

/**
 * Retry rules for external upstreams. Limpet cannot confirm their death and they keep no request log, so less is retried than for nodes
 * (retry.ts): requests that were never sent and, once, idempotent requests.
 */

/** Attempts that an upstream may have run: the first, and one more. */
export const poolRunsMax = 2;
/** Connections that may fail before a request is given up. */
export const poolUnsentMax = 8;

/** An address counts as hung after this many timeouts without a response between them. */
export const hungAfterTimeouts = 3;

/** How an attempt failed. */
export type PoolAttemptEnd =
  /** No connection could be made: nothing was sent. */
  | { readonly kind: 'unsent' }
  /**
   * The connection ended before the response did. `back`: how much of the response had come from the upstream. `out`: some of it has
   * gone on to the client.
   */
  | { readonly kind: 'broken'; readonly back: 'nothing' | 'head' | 'part'; readonly out: boolean }
  /** `mayMove`: another address can take the request, and the user loses no usable session by going there. */
  | { readonly kind: 'late'; readonly mayMove: boolean }
  /** The response is invalid or ambiguous HTTP. */
  | { readonly kind: 'malformed' };

export interface PoolRetryInput {
  readonly method: string;
  /** The whole body is buffered, so it can be sent again. */
  readonly hasWholeBody: boolean;
  readonly end: PoolAttemptEnd;
  /** Attempts so far that an upstream may have run, this one included when something was sent. */
  readonly runs: number;
  /** Connections so far that could not be made, this one included. */
  readonly unsent: number;
  /** Addresses in the pool that it could be sent to. */
  readonly addresses: number;
  /** How much of a response earlier attempts received; null if none of them can have run. */
  readonly prior: PriorResponse | null;
}

export type PoolRetryDecision =
  /** The client has part of the response. Abort it, so that the client sees that it is incomplete. */
  | { readonly kind: 'cut' }
  /** `pause`: every address has been tried, so wait before the next attempt. */
  | { readonly kind: 'again'; readonly prior: PriorResponse | null; readonly pause: boolean }
  | { readonly kind: 'respond'; readonly outcome: Outcome; readonly status: 502 | 503 | 504 };

export function decidePoolRetry(attempted: PoolRetryInput): PoolRetryDecision {
  const { end, method, hasWholeBody, prior, runs, unsent, addresses } = attempted;
  switch (end.kind) {
    case 'unsent': {
      const isHopeless = !hasWholeBody || unsent >= poolUnsentMax;
      // An earlier attempt may still be running at its upstream.
      if (isHopeless)
        return { kind: 'respond', ...decideOutcome(prior, isHarmless({ method, mayRun: prior !== null })) };
      return { kind: 'again', prior, pause: unsent >= addresses };
    }
    case 'broken': {
      if (end.out) return { kind: 'cut' };
      const seen: PriorResponse = end.back === 'nothing' && prior !== 'head' ? 'nothing' : 'head';
      if (hasWholeBody && isIdempotent(method) && runs < poolRunsMax)
        return { kind: 'again', prior: seen, pause: false };
      return { kind: 'respond', ...decideOutcome(seen, false) };
    }
    case 'late':
      // Not PUT or DELETE: the first attempt may still run, and undo a later request of the user.
      if (end.mayMove && hasWholeBody && isSafe(method) && runs < poolRunsMax)
        return { kind: 'again', prior: prior ?? 'nothing', pause: false };
      return { kind: 'respond', outcome: 'unknown', status: 504 };
    case 'malformed':
      return { kind: 'respond', ...decideOutcome(prior ?? 'nothing', false) };
    default:
      return unreachable(end);
  }
}
