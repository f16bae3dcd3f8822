import type { SilenceCause, ViewNumber } from '@limpet/core';
import { noStats, type WorkerStats } from '../base/control-server.ts';
import type { DeathReport } from '../base/events.ts';
import { defer } from '../base/waiting.ts';
import type { NodeSlot, WorkerState } from '../rules/operations/nodes.ts';
import type { RunningChild } from './running-child.ts';
import type { BufferedOutput } from './start-output.ts';

/** The process of one incarnation of a node, and what it has reported. */
export class WorkerProcess {
  readonly state: Readonly<WorkerState>;
  readonly slot: NodeSlot;
  readonly running: RunningChild;
  readonly incarnation: number;
  readonly startOutput: BufferedOutput;
  /** Resolves after its end, with the final report; null if the end was no death of a member. */
  readonly deathReport = defer<DeathReport | null>();
  /** The `NODE_APP_INSTANCE` with which its app began to run; null until it reports that, and if the app has no use for it. */
  startInstance: number | null = null;
  /** `replaced`: its app has closed its first server. `former`: it has not, but the app in another node has. */
  server: 'first' | 'replaced' | 'former' = 'first';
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
  /** The code of the error that the worker has reported. */
  failureCode: string | null = null;
  /** The line with which V8 gives up when the heap is full. */
  outOfMemory: string | null = null;
  /** Stopped with SIGSTOP by `limpet pause`. */
  paused = false;
  /** Set if the supervisor killed it for hanging. */
  hung: { readonly clock: SilenceCause; readonly why: string } | null = null;
  /** When `limpet kill` last signalled it. */
  signalAt: number | null = null;
  /** How long `limpet kill --for` keeps its node down. */
  downMs = 0;

  constructor(state: WorkerState, running: RunningChild, startOutput: BufferedOutput) {
    this.state = state;
    this.slot = state.slot;
    this.running = running;
    this.incarnation = running.incarnation;
    this.startOutput = startOutput;
  }

  get readyAt(): number | null {
    return this.state.readyAt;
  }
}
