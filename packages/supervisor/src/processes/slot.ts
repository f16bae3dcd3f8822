import type { NodeId, SilenceCause, ViewNumber } from '@limpet/core';
import { noStats, type WorkerStats } from '../base/control-server.ts';
import type { DeathReport, Reason } from '../base/events.ts';
import { defer } from '../base/waiting.ts';
import type { OutputFile } from '../run-directory/output.ts';
import type { AppVersion } from '../settings/desired-state.ts';
import { RestartPolicy } from './back-off.ts';
import { isOutOfMemory } from './death-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import { FailedStarts, type OverdueStart } from './failed-starts.ts';
import type { RunningChild } from './running-child.ts';
import { type BufferedOutput, isForFileOnly } from './start-output.ts';

/** The supervisor's state of one node, across all its incarnations. */
export class NodeSlot {
  readonly id: NodeId;
  /** The version that the node runs. Its other properties are in the desired state. */
  readonly version: Pick<AppVersion, 'name' | 'arm'>;
  readonly output: OutputFile;
  readonly restarts = new RestartPolicy();
  readonly failedStarts = new FailedStarts();
  incarnation = 0;
  /** Why it is down; null while it is not. */
  reason: Reason | null = null;
  givenUp = false;
  /** It is started when fewer other nodes are starting. */
  isQueued = false;
  /** The node is new, or an operator has restarted it, so its next worker may run other code than the last one. */
  expectsNewCode = true;
  /** The present incarnation; null while none runs. */
  worker: WorkerProcess | null = null;

  constructor(id: NodeId, version: NodeSlot['version'], environment: ProcessEnvironment) {
    this.id = id;
    this.version = version;
    this.output = environment.openOutput(id, (line) => {
      const { worker } = this;
      if (worker !== null && isOutOfMemory(line)) worker.outOfMemory = line;
      if (isForFileOnly(line)) return;
      if (worker === null || worker.readyAt !== null) environment.emit({ kind: 'output', node: id, line });
      else worker.startOutput.line(line);
    });
  }
}

/** Whether a command waits in vain for the node. */
export const failsToStart = ({ givenUp, failedStarts }: NodeSlot): boolean => givenUp || failedStarts.isFinal;

/** One incarnation of a node. */
export class WorkerProcess {
  readonly slot: NodeSlot;
  readonly running: RunningChild;
  readonly incarnation: number;
  readonly startOutput: BufferedOutput;
  readonly startedAt = performance.now();
  /** Resolves after its end, with the final report; null if the end was no death of a member. */
  readonly deathReport = defer<DeathReport | null>();
  /** Runs until the worker is ready, or has had its time. */
  readyTimer: NodeJS.Timeout | undefined;
  /** When its ready timeout or, once that is over, its grace ends, on the monotonic clock. */
  dueAt = 0;
  overdue: OverdueStart | null = null;
  isConnected = false;
  /** The `NODE_APP_INSTANCE` that it was sent last. */
  instance: number | null = null;
  /** The `NODE_APP_INSTANCE` with which its app began to run; null until it reports that, and if the app has no use for it. */
  startInstance: number | null = null;
  /** `replaced`: its app has closed its first server. `former`: it has not, but the app in another node has. */
  server: 'first' | 'replaced' | 'former' = 'first';
  /** It was told to run the app's code. */
  runsApp = false;
  /** When it was ready, on the monotonic clock; null before. */
  readyAt: number | null = null;
  /** Its app has begun by responding with 503. */
  wasUnavailable = false;
  /** The memory that it used when it became ready. */
  startMemoryBytes: number | undefined;
  /** Other ports of its app, and where they went. */
  ports: readonly string[] = [];
  /** The port that its app has passed to `listen`; null for port 0. */
  askedPort: number | null = null;
  /** Where its debugger would listen; null before its first heartbeat. */
  debuggerPort: number | null = null;
  stats: WorkerStats = noStats;
  /** The newest view in which it has taken over all its sessions. */
  done: ViewNumber | null = null;
  /** Its answer to `flush`. */
  flushed: { readonly unsaved: number; readonly why: string | null } | null = null;
  /** The failure that the worker or the supervisor has reported. */
  failure: string | null = null;
  /** Another start would fail in the same way. */
  isHopeless = false;
  /** The line with which V8 gives up when the heap is full. */
  outOfMemory: string | null = null;
  /** It is being drained for its turn in a rolling restart. */
  isRestarting = false;
  /** Its app has closed its server, so it is drained without waiting for a turn. */
  hasClosedServer = false;
  /** The supervisor has asked it to finish and end, as in a drain or restart. */
  leaving = false;
  /** Stopped with SIGSTOP by `limpet pause`. */
  paused = false;
  /** Set if the supervisor killed it for hanging. */
  hung: { readonly clock: SilenceCause; readonly why: string } | null = null;
  /** When `limpet kill` last signalled it. */
  signalAt: number | null = null;
  /** How long `limpet kill --for` keeps its node down. */
  downMs = 0;
  /** Replaces `--drain-time` for the restart that it waits for. */
  drainMs: number | null = null;

  constructor(slot: NodeSlot, running: RunningChild, startOutput: BufferedOutput) {
    this.slot = slot;
    this.running = running;
    this.incarnation = running.incarnation;
    this.startOutput = startOutput;
  }
}

/**
 * Which waiting workers may run the app's code now. As long as none of a version is ready only one runs it, so that migrations and
 * first-run files are made once; if that one fails, the next has its turn. `together`: all run it at once.
 */
export function decideRuns(workers: readonly WorkerProcess[], together: boolean): readonly WorkerProcess[] {
  return workers.filter((worker) => {
    if (worker.runsApp || worker.readyAt !== null || !worker.isConnected) return false;
    const same = workers.filter((other) => other.slot.version.name === worker.slot.version.name);
    if (together || same.some((other) => other.readyAt !== null)) return true;
    return (same.find((other) => other.runsApp) ?? same[0]) === worker;
  });
}
