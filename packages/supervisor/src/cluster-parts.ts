import type { TimelineRecorder } from './api/timeline.ts';
import type { ControlServer } from './control.ts';
import type { ClusterEvent } from './events.ts';
import type { Keys } from './keys.ts';
import type { OrphanedCluster } from './left-processes.ts';
import type { Lock } from './lock.ts';
import type { ClusterOptions } from './options.ts';
import type { ProcessEnvironment } from './places.ts';
import type { PublicPort } from './port.ts';
import type { OptionDifference, RecordedOptions } from './recorded-options.ts';
import type { RunDirectory } from './run-directory.ts';
import type { ViewHistory } from './views.ts';
import type { DesiredStateFile } from './wishes.ts';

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
