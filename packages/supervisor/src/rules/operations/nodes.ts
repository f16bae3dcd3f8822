import type { NodeId } from '@limpet/core';
import type { AppVersion } from '../../base/desired-state.ts';
import type { Reason } from '../../base/events.ts';
import { RestartPolicy } from './back-off.ts';
import { FailedStarts, type OverdueStart } from './failed-starts.ts';

/** One node, across all its incarnations. Only the rules of this folder change it. All times are on the monotonic clock. */
export class NodeSlot {
  readonly id: NodeId;
  /** The version that the node runs. Its other properties are in the desired state. */
  readonly version: Pick<AppVersion, 'name'>;
  readonly restarts = new RestartPolicy();
  readonly failedStarts = new FailedStarts();
  incarnation = 0;
  /** Why it is down; null while it is not. */
  reason: Reason | null = null;
  givenUp = false;
  /** It is started when fewer other nodes are starting. */
  isQueued = false;
  /** When it is started again after a failure. */
  nextStartAtMs: number | null = null;
  /** The node is new, or an operator has restarted it, so its next worker may run other code than the last one. */
  expectsNewCode = true;
  /** The present incarnation; null while none runs. */
  worker: WorkerState | null = null;

  constructor(id: NodeId, version: NodeSlot['version']) {
    this.id = id;
    this.version = version;
  }
}

/** Whether a command waits in vain for the node. */
export const failsToStart = ({ givenUp, failedStarts }: NodeSlot): boolean => givenUp || failedStarts.isFinal;

/** The next look at a worker that is not ready. `spentMs`: the part of the ready timeout that is over by then. */
export interface StartCheck {
  readonly atMs: number;
  readonly spentMs: number;
}

/** One incarnation of a node, as far as the rules know it. */
export class WorkerState {
  readonly slot: NodeSlot;
  readonly incarnation: number;
  readonly startedAt: number;
  /** Null once the worker is ready, or has had its time. */
  check: StartCheck | null = null;
  /** When its ready timeout or, once that is over, its grace ends. */
  dueAt = 0;
  overdue: OverdueStart | null = null;
  /** Set once its ready timeout has passed, and Limpet goes on waiting: why, and how to end that. */
  waitNotice: string | null = null;
  /** The last error status with which its app has responded to `--ready-path`. */
  readyPathStatus: number | null = null;
  isConnected = false;
  /** The `NODE_APP_INSTANCE` that it was sent last. */
  instance: number | null = null;
  /** It was told to run the app's code. */
  runsApp = false;
  readyAt: number | null = null;
  /** Another start would fail in the same way. */
  isHopeless = false;
  /** It is being drained for its turn in a rolling restart. */
  isRestarting = false;
  /** Its app has closed its server, so it is drained without waiting for a turn. */
  hasClosedServer = false;
  /** Its app has closed its server while no other node serves, so it was told to end without a drain. */
  isStoppedAsLast = false;
  /** The supervisor has asked it to finish and end, as in a drain or restart. */
  leaving = false;
  /** Replaces `--drain-time` for the restart that it waits for. */
  drainMs: number | null = null;
  /** When a restart first asked for it. */
  restartSinceMs: number | null = null;
  /** If it is the only one, the restart that it waits for begins with a trial. */
  needsTrial = false;
  /** Since when that restart waits, because no node responds. */
  blockedSinceMs: number | null = null;

  constructor(slot: NodeSlot, nowMs: number) {
    this.slot = slot;
    this.incarnation = slot.incarnation;
    this.startedAt = nowMs;
  }
}

/**
 * Which waiting workers may run the app's code now. As long as none of a version is ready only one runs it, so that migrations and
 * first-run files are made once; if that one fails, the next has its turn. `together`: all run it at once.
 */
export function decideRuns(workers: readonly WorkerState[], together: boolean): readonly WorkerState[] {
  return workers.filter((worker) => {
    if (worker.runsApp || worker.readyAt !== null || !worker.isConnected) return false;
    const same = workers.filter((other) => other.slot.version.name === worker.slot.version.name);
    if (together || same.some((other) => other.readyAt !== null)) return true;
    return (same.find((other) => other.runsApp) ?? same[0]) === worker;
  });
}
