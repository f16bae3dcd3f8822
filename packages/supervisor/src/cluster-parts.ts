import type { Timeline } from './api/timeline.ts';
import type { Control } from './control.ts';
import type { ClusterEvent } from './events.ts';
import type { Keys } from './keys.ts';
import type { Left } from './left-processes.ts';
import type { Lock } from './lock.ts';
import type { ClusterOptions } from './options.ts';
import type { Places } from './places.ts';
import type { Port } from './port.ts';
import type { Difference, Recorded } from './recorded-options.ts';
import type { RunDirectory } from './run-directory.ts';
import type { Views } from './views.ts';
import type { WishBook } from './wishes.ts';

/** What a cluster is made of before it runs. */
export interface ClusterParts {
  /** One object that every part reads each time: a reload changes what is in it. */
  readonly options: ClusterOptions;
  /** Reads the configuration anew; rejects when it cannot be used. Null: there is none. */
  readonly readAgain: (() => Promise<ClusterOptions>) | null;
  readonly run: RunDirectory;
  readonly lock: Lock;
  readonly keys: Keys;
  readonly views: Views;
  /** Of this supervisor, on disk. */
  readonly term: number;
  readonly places: Places;
  readonly control: Control;
  readonly port: Port;
  /** What an earlier supervisor has left; null: nothing. */
  readonly adoption: { readonly left: Left; readonly differences: readonly Difference[] } | null;
  /** What an operator has asked an earlier supervisor for, or what the options say. */
  readonly wishes: WishBook;
  /** What the running processes are, or are going to be, started with. */
  readonly recorded: Recorded;
  /** On the monotonic clock. */
  readonly startedAt: number;
  /** Has heard every event before `onEvent`. */
  readonly timeline: Timeline;
  readonly onEvent: (event: ClusterEvent) => void;
}
