import type { NodeId, Rank, RequestLogBounds, SessionId, SessionLimits, View } from '@limpet/core';
import type { Pace } from '@limpet/system';
import type { SessionLog } from '../files/session-log.ts';

export interface LogEngineOptions {
  readonly node: NodeId;
  readonly incarnation: number;
  /** This member's log, named after its address. */
  readonly log: SessionLog;
  readonly rank: Rank;
  readonly generateId: (sibling: SessionId | null) => SessionId;
  readonly parse: (text: string) => SessionId | null;
  /** Longest wait that Limpet may add to one request, in milliseconds. */
  readonly deadlineMs: number;
  readonly idleMs: number;
  readonly absoluteMs: number;
  /** How long the response to a request with an Idempotency-Key is stored, at most until its session expires. */
  readonly keyLifeMs: number;
  /** Milliseconds since the epoch on a clock that never goes back. */
  readonly now: () => number;
  readonly limits?: SessionLimits;
  readonly bounds?: RequestLogBounds;
  /** Called repeatedly once this worker has taken over its sessions of the view. */
  readonly done: (view: View) => void;
  /** How long requests wait for this worker at present. Default: not at all. */
  readonly waitMs?: () => number;
  /** Gives the engine its turns. */
  readonly pace: Pick<Pace, 'every' | 'isQuiet' | 'markActive' | 'addWork'>;
}

/** What the engine does for its sessions. */
export interface PrimaryHooks {
  /** Whether the session has to wait for requests that run at its former primary. */
  readonly isHandedOver: (id: SessionId) => boolean;
  /** Called before a commit that appends about `bytes`, and makes the live sessions larger by `growth`. */
  readonly makeRoom: (priority: 'new' | 'change', bytes: number, growth: number) => void;
  /** A request needed a session from another worker's log. */
  readonly claimed: () => void;
  /** A live session was copied from this log. */
  readonly takenOver: (log: string) => void;
  /** A session has got this new id. */
  readonly renewed: (id: SessionId) => void;
}
