import { type Keyed, LimpetError, type RequestId, type SessionId } from '@limpet/core';
import type { Held } from './engine.ts';
import type { Live } from './live.ts';
import type { Surroundings } from './surroundings.ts';
import { Touches } from './touches.ts';

/** One session as one request sees it. `regenerate` and `destroy` begin another part. */
export interface Part {
  readonly touches: Touches;
  /** Null while nothing is in it: a session that stays empty is never made. */
  held: Held | null;
  live: Live | null;
  /** The id it will have, drawn when first asked for. */
  id: SessionId | null;
  /** The id whose placement it keeps. */
  readonly kin: SessionId | null;
  /** Made by this request and not committed yet. */
  isDraft: boolean;
  /** Destroyed or replaced by this request: nothing can be changed in it. */
  isOver: boolean;
  /** The part that this one replaces. */
  former: Part | null;
  /** Answers the request with an error of its session that the app has not caught. */
  readonly refuse: (error: LimpetError) => void;
}

export function newPart(
  request: RequestId,
  keyed: Keyed | null,
  surroundings: Surroundings,
  kin: SessionId | null,
): Part {
  const touches = new Touches(request, keyed, surroundings);
  return {
    touches,
    kin,
    refuse: surroundings.refuse,
    held: null,
    live: null,
    id: null,
    isDraft: false,
    isOver: false,
    former: null,
  };
}

/** Drops the request's uncommitted changes, also those in a session that it wanted to end and that now goes on. */
export function abortPart(last: Part): void {
  for (let part: Part | null = last; part !== null; part = part.former) {
    part.touches.isAborted = true;
    part.live?.abort(part.touches);
  }
}

/** Throws when no change to the attribute could be committed any more. */
export function assertChangeable({ isOver, held, touches }: Part, attribute: string): void {
  if (isOver || held?.deleted) {
    touches.hasWritten = true;
    throw new LimpetError('LIMPET_SESSION_GONE', { attribute });
  }
  if (touches.isAborted) throw new LimpetError('LIMPET_SESSION_LOG_FULL');
}
