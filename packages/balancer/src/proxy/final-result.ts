import { type ErrorCode, type Outcome, unreachable } from '@limpet/core';
import { sendPage, sendWhole } from '../http/downstream.ts';
import { codeOf, renderPage } from '../http/page.ts';
import type { AttemptResult } from '../state/attempt.ts';
import type { RequestContext } from '../state/request-context.ts';

/** How a request ends: with a buffered response, an error page, an aborted connection, or nothing left to send. */
export type FinalResult =
  | Extract<AttemptResult, { readonly kind: 'held' }>
  | {
      readonly kind: 'page';
      readonly code: ErrorCode;
      readonly outcome: Outcome;
      readonly retryAfter?: number;
      readonly detail?: Readonly<Record<string, string>>;
    }
  /** `error`: the exception that ended it. */
  | { readonly kind: 'cut'; readonly error?: unknown }
  | { readonly kind: 'done' };

/** The outcome and status for a request that got no response. */
export interface FailureResponse {
  readonly outcome: Outcome;
  readonly status: 502 | 503 | 504;
}

export function failureResult({ outcome, status }: FailureResponse): FinalResult {
  // The request may have run, but the client can repeat it without harm.
  if (status === 503 && outcome !== 'not-executed')
    return { kind: 'page', code: 'LIMPET_NOT_ANSWERED', outcome, retryAfter: 1 };
  return resultOfOutcome(outcome, status === 504);
}

/** The page for a request whose response was refused. */
export const refusedResult = (failure: FailureResponse): FinalResult =>
  failure.outcome === 'unknown'
    ? { kind: 'page', code: 'LIMPET_UNKNOWN_ANSWER', outcome: 'unknown' }
    : failureResult(failure);

/** The page for an outcome. `isLate`: a timeout was the cause. */
export function resultOfOutcome(outcome: Outcome, isLate: boolean): FinalResult {
  const code = codeOf(outcome, isLate);
  return outcome === 'not-executed' || outcome === 'running' || outcome === 'full'
    ? { kind: 'page', code, outcome, retryAfter: 1 }
    : { kind: 'page', code, outcome };
}

/** Gives the client what it has not received yet. */
export function sendResult(end: FinalResult, { head, down }: RequestContext): void {
  switch (end.kind) {
    case 'held':
      sendWhole(down, end.head, end.body);
      return;
    case 'page': {
      const retry = end.retryAfter === undefined ? {} : { retryAfter: end.retryAfter };
      const page = renderPage(end.code, {
        accept: head.accept,
        outcome: end.outcome,
        detail: end.detail ?? {},
        ...retry,
      });
      sendPage(down, page, head.method === 'HEAD');
      return;
    }
    case 'cut':
      down.cut();
      return;
    case 'done':
      return;
    default:
      unreachable(end);
  }
}
