import type { SessionFamily } from '../placement/placement-rules.ts';

/** What processes count of themselves and tell the supervisor: running totals, so that a message that is lost loses nothing. */

/** How often values fell where: a histogram. */
export interface Distribution {
  /** One more than there are bounds: how many values were at most that bound, and above the one before; the last: above all. */
  readonly counts: readonly number[];
  readonly sum: number;
}

/** Counts values between fixed bounds. Noting one makes nothing that a collector has to clear away. */
export class Histogram {
  readonly #bounds: readonly number[];
  readonly #counts: Float64Array;
  #sum = 0;

  /** `bounds`: ascending. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Float64Array(bounds.length + 1);
  }

  note(value: number): void {
    let at = 0;
    while (value > (this.#bounds[at] ?? Number.POSITIVE_INFINITY)) at += 1;
    this.#counts[at] = (this.#counts[at] ?? 0) + 1;
    this.#sum += value;
  }

  read(): Distribution {
    return { counts: [...this.#counts], sum: this.#sum };
  }
}

/** Both together. */
export function addDistributions(one: Distribution, other: Distribution): Distribution {
  const longer = one.counts.length >= other.counts.length ? one : other;
  return {
    counts: longer.counts.map((_, at) => (one.counts[at] ?? 0) + (other.counts[at] ?? 0)),
    sum: one.sum + other.sum,
  };
}

export const emptyDistribution: Distribution = { counts: [], sum: 0 };

/** Bounds of how long clients wait for an answer, in milliseconds. */
export const latencyBoundsMs: readonly number[] = [
  0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000,
];
/** Bounds of how long a response waits until its change is stored, in milliseconds. */
export const replicationBoundsMs: readonly number[] = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 1_000, 10_000];
/** Bounds of what a session takes, in bytes. */
export const sessionBoundsBytes: readonly number[] = [256, 1_024, 4_096, 16_384, 65_536, 262_144, 1_048_576];

/** What a process takes of its machine. */
export interface ProcessUsage {
  /** Since it began. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
  /** The longest that its loop was late since it last said so. */
  readonly loopLagMs: number;
}

/** What one user's requests ask of his node. */
export interface UserLoad {
  readonly family: SessionFamily;
  /** How many are under way on average. */
  readonly load: number;
}

/** What a balancer has counted of the requests that one node has answered. */
export interface NodeCounters {
  /** Null: no node was asked, the balancer has answered itself. */
  readonly node: string | null;
  /** Requests that are not over. */
  readonly inFlight: number;
  /** WebSockets that are open. */
  readonly tunnels: number;
  /** Answers by status code, and by the lane that has read the request. */
  readonly codes: readonly (readonly [code: number, fast: number, careful: number])[];
  readonly latency: Distribution;
  /** Attempts beyond the first one of each request. */
  readonly retries: number;
  /** Those that went to another node than the attempt before. */
  readonly failovers: number;
}

/** What nodes have met at a repository of sessions. */
export interface RepositoryCounters {
  /** Requests that were refused, or whose outcome is unknown, because it did not answer or rejected a command. */
  readonly refused: number;
  /** Sessions of which it had lost changes, written again from memory. */
  readonly restored: number;
  /** Changes that were answered as saved and are gone. */
  readonly lost: number;
  /** The latest error reply or connection error. `at`: milliseconds since the epoch. */
  readonly lastError?: { readonly text: string; readonly at: number };
}

export const emptyRepositoryCounters: RepositoryCounters = { refused: 0, restored: 0, lost: 0 };

export function addRepositoryCounters(one: RepositoryCounters, other: RepositoryCounters): RepositoryCounters {
  const { lastError } = (one.lastError?.at ?? 0) > (other.lastError?.at ?? 0) ? one : other;
  return {
    refused: one.refused + other.refused,
    restored: one.restored + other.restored,
    lost: one.lost + other.lost,
    ...(lastError && { lastError }),
  };
}

/** The state of one worker's session log. */
export interface LogStats {
  /** Of its files. */
  readonly bytes: number;
  /** Of the records in them that are still needed. */
  readonly liveBytes: number;
  /** Torn or damaged records that this worker has skipped. Every worker reads every log, so several workers count the same record. */
  readonly damaged: number;
  /** Changes refused because the log could not be written. */
  readonly refused: number;
  /** Why the log cannot be written, read or synced at present; null when it works. */
  readonly error: string | null;
}

/** What a worker has counted. */
export interface WorkerCounters {
  /** Sessions that requests have asked for here and that were read from another worker's log. */
  readonly claims: number;
  /** Sessions that were not begun because the node has as many, or such large ones, as it may. */
  readonly refused?: number;
  readonly replication: Distribution;
  /** Of sessions, each time that one is changed. */
  readonly sessionBytes: Distribution;
  /** Absent where sessions are in no repository. */
  readonly repository?: RepositoryCounters;
}
