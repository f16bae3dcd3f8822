import type { TimelineRecorder } from './admin/timeline.ts';
import type { ControlServer } from './control/control-server.ts';
import type { ClusterEvent } from './events/events.ts';
import type { ViewHistory } from './membership/view-history.ts';
import type { DesiredStateFile } from './operations/desired-state.ts';
import type { OrphanedCluster } from './run-directory/find-orphans.ts';
import type { Lock } from './run-directory/lock.ts';
import type { ProcessEnvironment } from './run-directory/process-environment.ts';
import type { RunDirectory } from './run-directory/run-directory.ts';
import type { Keys } from './settings/keys.ts';
import type { ClusterOptions } from './settings/options.ts';
import type { OptionDifference, RecordedOptions } from './settings/recorded-options.ts';
import type { PublicPort } from './workers/public-port.ts';

/** What a cluster is made of before it runs. */
export interface ClusterParts {
  /** One object that every part reads each time: a reload changes what is in it. */
  readonly options: ClusterOptions;
  /** Reads the configuration anew; rejects when it cannot be used. Null: there is none. */
  readonly readAgain: (() => Promise<ClusterOptions>) | null;
  readonly run: RunDirectory;
  readonly lock: Lock;
  readonly keys: Keys;
  readonly views: ViewHistory;
  /** Of this supervisor, on disk. */
  readonly term: number;
  readonly environment: ProcessEnvironment;
  readonly control: ControlServer;
  readonly port: PublicPort;
  /** What an earlier supervisor has left; null: nothing. */
  readonly adoption: { readonly left: OrphanedCluster; readonly differences: readonly OptionDifference[] } | null;
  /** What an operator has asked an earlier supervisor for, or what the options say. */
  readonly desiredState: DesiredStateFile;
  /** What the running processes are, or are going to be, started with. */
  readonly recorded: RecordedOptions;
  /** On the monotonic clock. */
  readonly startedAt: number;
  /** Has heard every event before `onEvent`. */
  readonly timeline: TimelineRecorder;
  readonly onEvent: (event: ClusterEvent) => void;
}
