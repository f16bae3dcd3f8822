import { type ErrorCode, type Outcome, unreachable } from '@limpet/core';
import { sendPage, sendWhole } from '../http/downstream.ts';
import { codeOf, renderPage } from '../http/page.ts';
import type { AttemptResult } from '../state/attempt.ts';
import type { RequestContext } from '../state/request-context.ts';

/** The end of a request: an answer of the app, a page of ours, or nobody left to tell. */
export type FinalResult =
  | Extract<AttemptResult, { readonly kind: 'held' }>
  | { readonly kind: 'page'; readonly code: ErrorCode; readonly outcome: Outcome; readonly retryAfter?: number }
  /** `error`: the exception that ended it. */
  | { readonly kind: 'cut'; readonly error?: unknown }
  | { readonly kind: 'done' };

/** What a client is told of a request that brought no answer. */
export interface FailureResponse {
  readonly outcome: Outcome;
  readonly status: 502 | 503 | 504;
}

/** The page that tells it. */
export function failureResult({ outcome, status }: FailureResponse): FinalResult {
  // It ran, or may have, and may come back all the same: it asks for no change.
  if (status === 503 && outcome !== 'not-executed')
    return { kind: 'page', code: 'LIMPET_NOT_ANSWERED', outcome, retryAfter: 1 };
  return resultOfOutcome(outcome, status === 504);
}

/** The page for a request whose answer was refused. */
export const refusedResult = (told: FailureResponse): FinalResult =>
  told.outcome === 'unknown'
    ? { kind: 'page', code: 'LIMPET_UNKNOWN_ANSWER', outcome: 'unknown' }
    : failureResult(told);

/** The page for an outcome. `isLate`: because a time was over. */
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
      const page = renderPage(end.code, { accept: head.accept, outcome: end.outcome, ...retry });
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
