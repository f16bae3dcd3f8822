import type { SessionFamily } from '../placement/view.ts';
import type { LogUsage } from '../record/budget.ts';

/** A snapshot of a histogram. */
export interface Distribution {
  /** One non-cumulative count per upper bound (inclusive), and a last one for values above all bounds. */
  readonly counts: readonly number[];
  readonly sum: number;
}

/** A histogram with fixed buckets. Recording a value allocates nothing. */
export class Histogram {
  readonly #bounds: readonly number[];
  readonly #counts: Float64Array;
  #sum = 0;

  /** `bounds`: ascending. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Float64Array(bounds.length + 1);
  }

  record(value: number): void {
    let at = 0;
    while (value > (this.#bounds[at] ?? Number.POSITIVE_INFINITY)) at += 1;
    this.#counts[at] = (this.#counts[at] ?? 0) + 1;
    this.#sum += value;
  }

  read(): Distribution {
    return { counts: [...this.#counts], sum: this.#sum };
  }
}

/** A metric that a process counts. An entry is all that its counter, its report, `/metrics` and the manual need. */
export interface CountedMetric {
  /** Its name in `/metrics`. */
  readonly name: string;
  readonly help: string;
  /** For the manual: what a rise means, and what to do. */
  readonly advice?: string;
  /** Makes it a histogram with these ascending bounds. Those of a metric in seconds are milliseconds, like the recorded values. */
  readonly bounds?: readonly number[];
}

export type MetricTable = Readonly<Record<string, CountedMetric>>;

export const latencyBoundsMs: readonly number[] = [
  0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000,
];

/** What a balancer counts for each node. */
export const requestMetrics = {
  latency: {
    name: 'limpet_response_latency_seconds',
    help: "Time from receiving a request's headers until its response begins.",
    advice: "If it rises, check for a blocked event loop, then for a slow store, then the app's own backends.",
    bounds: latencyBoundsMs,
  },
  queueWait: {
    name: 'limpet_queue_wait_seconds',
    help: 'Time that requests have waited in the balancer before they were sent to a node.',
    advice:
      'Requests wait while no node can take them, as during a start, and while their session, their node or the balancer is at a limit.',
    bounds: latencyBoundsMs,
  },
  queueRefusals: {
    name: 'limpet_queue_refusals_total',
    help: "Requests that were refused because they had waited too long in the node's queue, or because it was full.",
    advice: 'If the node has CPU time to spare, raise `--node-requests`.',
  },
  droppedWrites: {
    name: 'limpet_dropped_writes_total',
    help: 'Requests such as POST, PUT and DELETE that were not run, and whose client disconnected before Limpet could report that.',
    advice:
      'They were refused during an overload, or no node accepted them in time. Their users may believe that the requests succeeded.',
  },
  maintenanceRefusals: {
    name: 'limpet_maintenance_refusals_total',
    help: 'Requests that were refused because maintenance mode was on.',
    advice: 'No other metric counts them, so they trigger no alert.',
  },
  retries: {
    name: 'limpet_retries_total',
    help: 'Attempts beyond the first one.',
    advice: 'They are normal right after a crash or a drain. `--log-level debug` logs each retry.',
  },
  failovers: {
    name: 'limpet_failovers_total',
    help: 'Retries that went to a different node from the previous attempt, counted at the node that took over.',
  },
  exceptions: {
    name: 'limpet_balancer_exceptions_total',
    help: 'Exceptions in a balancer that aborted one request or connection.',
    advice: "Each is a bug in Limpet or Node. The balancer's log has the stack trace.",
  },
} satisfies MetricTable;

/** What a worker's store counts. */
export const workerMetrics = {
  replication: {
    name: 'limpet_replication_wait_seconds',
    help: 'Time that responses have waited until their change was stored.',
    advice: 'With the session log, they wait only while their session moves, or for the sync of a sign-out.',
    bounds: [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 1_000, 10_000],
  },
  refused: {
    name: 'limpet_sessions_refused_total',
    help: 'New sessions for which a node had no room.',
    advice: 'Their users got 503: add nodes, or raise `--node-sessions` or `--node-session-bytes`.',
  },
  claims: {
    name: 'limpet_claims_total',
    help: 'Requested sessions that the node has read from the session log of another worker.',
    advice: 'It rises for a moment after each crash and restart.',
  },
  sessionBytes: {
    name: 'limpet_session_size_bytes',
    help: 'Size of sessions, at each change.',
    advice: '`limpet sessions --top` lists the largest.',
    bounds: [256, 1_024, 4_096, 16_384, 65_536, 262_144, 1_048_576],
  },
} satisfies MetricTable;

/** What a worker counts where sessions are in a repository. */
export const repositoryMetrics = {
  refused: {
    name: 'limpet_repository_refused_total',
    help: 'Requests refused, or with an unknown outcome, because the session store did not respond.',
  },
  restored: {
    name: 'limpet_repository_restored_total',
    help: 'Sessions that the node has written again from memory, because the external store had lost changes.',
    advice: 'Users are not affected.',
  },
  lost: {
    name: 'limpet_repository_lost_total',
    help: 'Changes that Limpet has acknowledged and that the external store does not have.',
    advice: "Users have lost this data: check the store's persistence settings.",
  },
} satisfies MetricTable;

type IsHistogram = { readonly bounds: readonly number[] };

/** The live counters of a table: `counters.claims += 1`, `counters.latency.record(ms)`. Neither allocates. */
export type Counters<Table extends MetricTable> = {
  [K in keyof Table]: Table[K] extends IsHistogram ? Histogram : number;
};

/** A snapshot of counters. They are running totals, so a lost report loses no counts. */
export type Counts<Table extends MetricTable> = {
  readonly [K in keyof Table]: Table[K] extends IsHistogram ? Distribution : number;
};

const mapValues = <From, Result>(object: Readonly<Record<string, From>>, map: (value: From, key: string) => unknown) =>
  Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(value, key)])) as Result;

export const createCounters = <Table extends MetricTable>(table: Table): Counters<Table> =>
  mapValues(table, ({ bounds }: CountedMetric) => (bounds === undefined ? 0 : new Histogram(bounds)));

export const readCounters = <Table extends MetricTable>(counters: Counters<Table>): Counts<Table> =>
  mapValues(counters, (counter: Histogram | number) => (typeof counter === 'number' ? counter : counter.read()));

export const noCounts = <Table extends MetricTable>(table: Table): Counts<Table> =>
  mapValues(table, ({ bounds }: CountedMetric) => (bounds === undefined ? 0 : { counts: [], sum: 0 }));

export const addCounts = <Table extends MetricTable>(
  table: Table,
  one: Counts<Table>,
  other: Counts<Table>,
): Counts<Table> =>
  mapValues(table, (_, key) => {
    // During an upgrade, the old processes do not report a new counter.
    const [a, b] = [one[key] ?? 0, other[key] ?? 0] as [number, number] | [Distribution, Distribution];
    return typeof a === 'number' ? a + Number(b) : addDistributions(a, b as Distribution);
  });

function addDistributions(one: Distribution, other: Distribution): Distribution {
  const longer = one.counts.length >= other.counts.length ? one : other;
  return {
    counts: longer.counts.map((_, at) => (one.counts[at] ?? 0) + (other.counts[at] ?? 0)),
    sum: one.sum + other.sum,
  };
}

export interface ProcessUsage {
  /** Since the process started. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
  /** The longest event loop delay since the last report. */
  readonly loopLagMs: number;
}

/** The load that one user puts on a node. */
export interface UserLoad {
  readonly family: SessionFamily;
  /** The average number of requests in flight. */
  readonly load: number;
}

/** A balancer's counters for the requests to one node. */
export interface NodeCounters extends Counts<typeof requestMetrics> {
  /** Null for responses that the balancer made itself. */
  readonly node: string | null;
  readonly inFlight: number;
  /** The requests that wait in the node's queue. `inFlight` does not count them. */
  readonly queued?: number;
  /** WebSockets that are open. */
  readonly tunnels: number;
  /** What the node's present worker has responded itself. `codes` also has its predecessors' responses, and a balancer's error pages. */
  readonly worker?: WorkerResponses;
  /** The requests that were refused since the last report, because the node is overloaded. */
  readonly refused?: number;
  /** Responses by status code, and by the lane that read the request. */
  readonly codes: readonly (readonly [code: number, fast: number, careful: number])[];
}

export interface WorkerResponses {
  readonly incarnation: number;
  readonly requests: number;
  /** Responses with status 500 and above. */
  readonly errors: number;
}

/** A client limit that has refused requests. */
export interface LimitRefusal {
  /** Names the option that sets the limit. */
  readonly reason: string;
  /** When it last refused one, in milliseconds since the epoch. */
  readonly at: number;
}

/** Failures of the session repository, as nodes have seen them. */
export interface RepositoryCounters extends Counts<typeof repositoryMetrics> {
  /** The latest error reply or connection error. `at`: milliseconds since the epoch. */
  readonly lastError?: { readonly text: string; readonly at: number };
}

/** The state of one worker's session log. */
export interface LogStats {
  /** The size of its files. */
  readonly bytes: number;
  /** The size of the records that are still needed. */
  readonly liveBytes: number;
  /** The logs of all workers, as this one sees them. */
  readonly usage: LogUsage;
  /** Sessions that were ended to make room. */
  readonly evicted: number;
  /** Torn or damaged records that this worker has skipped. Every worker reads every log, so several workers count the same record. */
  readonly damaged: number;
  /** Changes refused because the log could not be written. */
  readonly refused: number;
  /** Why the last of them was refused. The log may work again before the next report. */
  readonly whyRefused?: string | null;
  /** Why the log cannot be written, read or synced at present; null when it works. */
  readonly error: string | null;
}

export interface WorkerCounters extends Counts<typeof workerMetrics> {
  /** Absent where sessions are in no repository. */
  readonly repository?: RepositoryCounters;
}
