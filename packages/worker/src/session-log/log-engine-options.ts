import type { NodeId, Rank, RequestLogBounds, SessionId, SessionLimits, View } from '@limpet/core';
import type { SessionLog } from '@limpet/transport';

export interface LogEngineOptions {
  readonly node: NodeId;
  readonly incarnation: number;
  /** With the address of this member as its name. */
  readonly log: SessionLog;
  readonly rank: Rank;
  readonly mint: (sibling: SessionId | null) => SessionId;
  readonly parse: (text: string) => SessionId | null;
  /** Longest wait that Limpet may add to one request, in milliseconds. */
  readonly deadlineMs: number;
  readonly idleMs: number;
  readonly absoluteMs: number;
  /** How long the answer of a request with an Idempotency-Key is kept, in milliseconds; at most as long as its session. */
  readonly keyLifeMs: number;
  /** Milliseconds since the epoch on a clock that never goes back. */
  readonly now: () => number;
  readonly limits?: SessionLimits;
  readonly bounds?: RequestLogBounds;
  /** Repeated while true: this worker has taken over its sessions of the view. */
  readonly done: (view: View) => void;
  /** Calls `act` every `ms` until the result is called; the shared timer of the process when absent. */
  readonly every?: (ms: number, act: () => void) => () => void;
}
