import { type IdempotencyDigests, LimpetError, type RequestId, type SessionId } from '@limpet/core';
import type { SessionHandle } from '../engine/engine.ts';
import { AccessTracker } from './access-tracker.ts';
import type { ResponseHooks } from './response-hooks.ts';
import type { SharedAttributes } from './shared-attributes.ts';

/** One session as one request sees it. `regenerate` and `destroy` start a new scope. */
export interface SessionScope {
  readonly accesses: AccessTracker;
  /** Null until the first write to a new session: empty sessions are not created. */
  held: SessionHandle | null;
  live: SharedAttributes | null;
  /** The id of a new session, generated on first access. */
  id: SessionId | null;
  /** The id whose placement it keeps. */
  readonly sibling: SessionId | null;
  /** Made by this request and not committed yet. */
  isDraft: boolean;
  /** Destroyed or replaced by this request: nothing can be changed in it. */
  isOver: boolean;
  /** The scope that this one replaces. */
  former: SessionScope | null;
  /** Responds to the request after a session error that the app has not caught. */
  readonly refuse: (error: LimpetError) => void;
}

export function newScope(
  request: RequestId,
  keyed: IdempotencyDigests | null,
  hooks: ResponseHooks,
  sibling: SessionId | null,
): SessionScope {
  const accesses = new AccessTracker(request, keyed, hooks);
  return {
    accesses,
    sibling,
    refuse: hooks.refuse,
    held: null,
    live: null,
    id: null,
    isDraft: false,
    isOver: false,
    former: null,
  };
}

/** Drops the request's uncommitted changes, also those in a session that it wanted to end and that now goes on. */
export function abortScope(last: SessionScope): void {
  for (let scope: SessionScope | null = last; scope !== null; scope = scope.former) {
    scope.accesses.isAborted = true;
    scope.live?.abort(scope.accesses);
  }
}

/** Throws when no change to the attribute could be committed any more. */
export function assertChangeable({ isOver, held, accesses }: SessionScope, attribute: string): void {
  if (isOver || held?.deleted) {
    accesses.hasWritten = true;
    throw new LimpetError('LIMPET_SESSION_GONE', { attribute });
  }
  if (accesses.isAborted) throw new LimpetError('LIMPET_SESSION_LOG_FULL');
}
