import type { AccessTracker } from './access-tracker.ts';

/** What a request has in its session's log, and what it could put there now. */
export interface RequestLogState {
  readonly isKeyed: boolean;
  readonly isLogged: boolean;
  /** The response is over. */
  readonly isEnd: boolean;
  readonly hasResponse: boolean;
}

/** Whether a commit that changes nothing is made all the same, for the request's id or its answer (P2, P16). */
export function needsLogEntry(
  touches: AccessTracker,
  { isKeyed, isLogged, isEnd, hasResponse }: RequestLogState,
): boolean {
  // A key is known before a byte of its answer is out: whoever repeats it later must not make it run again.
  if (isKeyed && !isLogged) return true;
  const belongsThere = touches.hasWritten || isLogged || touches.isCarried;
  return belongsThere && (hasResponse || (isEnd && !isLogged));
}
