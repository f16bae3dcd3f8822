import type { AccessTracker } from './access-tracker.ts';

/** Whether a request is in its session's request log, and what it could store there now. */
export interface RequestLogState {
  readonly isKeyed: boolean;
  readonly isLogged: boolean;
  /** The response is over. */
  readonly isEnd: boolean;
  readonly hasResponse: boolean;
}

/** Whether a commit without changes is still needed, to record the request's id or response for a retry. */
export function needsLogEntry(
  touches: AccessTracker,
  { isKeyed, isLogged, isEnd, hasResponse }: RequestLogState,
): boolean {
  // The key is committed before the first byte of the response, so that a repeated request does not run again.
  if (isKeyed && !isLogged) return true;
  const belongsThere = touches.hasWritten || isLogged || touches.isCarried;
  return belongsThere && (hasResponse || (isEnd && !isLogged));
}
