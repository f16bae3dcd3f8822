import type { Config } from '@limpet/config';
import type { NodeTraffic, TrafficTotals } from './traffic.ts';

/** Balancers report every second, so a new worker's first responses are known after this time. */
export const firstReportMs = 2_200;
/** Responses that are older say nothing about the present. */
export const evidenceMs = 10_000;
/** A new worker is failing if its share of errors exceeds twice that of the older ones by this much. */
const excessShare = 0.05;

const readyPathRemedy =
  'Its 503 suggests that the app listens before it can serve. With --ready-path <path>, a worker gets users only when that path responds without an error';

type ResponseCounts = Pick<NodeTraffic, 'requests' | 'errors'>;

type EarlyOptions = Pick<Config, 'readyPath' | 'readyTimeoutMs' | 'watch'>;

type WorkerFigures = Pick<TrafficTotals, 'responsesOf'>;

interface WatchedWorker {
  readonly slot: { readonly id: string };
  readonly incarnation: number;
  readonly readyAt: number | null;
  readonly wasUnavailable?: boolean;
}

/** `unheard`: its first responses are awaited. `failing`: it responds with 5xx where older workers do not. */
export type EarlyVerdict = 'unheard' | 'failing' | 'serving';

interface EarlyRecord {
  counted: ResponseCounts;
  /** When its last responses were failures; null if they were not. */
  failedAtMs: number | null;
  hasServed: boolean;
  /** Other workers had requests just before it was ready, so it will get some too. */
  readonly expectsRequests: boolean;
}

/** Finds new workers that listen but cannot serve yet. It only watches the responses to users, and sends no request itself. */
export class EarlyErrors {
  readonly #figures: WorkerFigures;
  readonly #options: EarlyOptions;
  readonly #warn: (message: string) => void;
  readonly #records = new WeakMap<WatchedWorker, EarlyRecord>();
  /** The latest responses of all workers. */
  #latest: (ResponseCounts & { readonly atMs: number; readonly readyAt: number })[] = [];
  #respondedAtMs = Number.NEGATIVE_INFINITY;
  #hasWarned = false;

  constructor(figures: WorkerFigures, options: EarlyOptions, warn: (message: string) => void) {
    this.#figures = figures;
    this.#options = options;
    this.#warn = warn;
  }

  sample(workers: readonly WatchedWorker[], nowMs: number): void {
    this.#latest = this.#latest.filter(({ atMs }) => nowMs - atMs < evidenceMs);
    const fresh = workers.flatMap((worker) => (worker.readyAt === null ? [] : this.#count(worker, nowMs)));
    for (const { worker, counts } of fresh) this.#latest.push({ ...counts, atMs: nowMs, readyAt: worker.readyAt ?? 0 });
    for (const { worker, record, counts } of fresh.filter(({ record }) => !record.hasServed)) {
      const readyAt = worker.readyAt ?? 0;
      const older = this.#latest.filter((one) => one.readyAt < readyAt);
      const sum = (key: keyof ResponseCounts): number => older.reduce((all, one) => all + one[key], 0);
      const usualShare = sum('errors') / Math.max(1, sum('requests'));
      const isOld = nowMs - readyAt > this.#options.readyTimeoutMs + evidenceMs;
      record.hasServed = isOld || counts.errors / counts.requests <= 2 * usualShare + excessShare;
      record.failedAtMs = record.hasServed ? null : nowMs;
      if (record.hasServed || this.#hasWarned || counts.errors < counts.requests) continue;
      // In development, the app's own error says it all.
      if (this.#options.watch && !worker.wasUnavailable) continue;
      this.#hasWarned = true;
      this.#warn(`${worker.slot.id} is new, and ${this.reasonOf(worker, nowMs)}`);
    }
  }

  /** A worker about which nothing is known counts as serving, as it would under pm2. */
  verdictOf(worker: WatchedWorker, nowMs: number): EarlyVerdict {
    const record = this.#records.get(worker);
    if (record?.failedAtMs != null) return nowMs - record.failedAtMs < evidenceMs ? 'failing' : 'serving';
    const isYoung = worker.readyAt !== null && nowMs - worker.readyAt < firstReportMs;
    return isYoung && record?.expectsRequests !== false && !record?.hasServed ? 'unheard' : 'serving';
  }

  /** Null unless the worker is failing. */
  reasonOf(worker: WatchedWorker | null, nowMs = performance.now()): string | null {
    if (worker === null || this.verdictOf(worker, nowMs) !== 'failing') return null;
    const failing = 'it responds with status 5xx';
    if (!worker.wasUnavailable) return failing;
    return this.#options.readyPath === null
      ? `${failing}. ${readyPathRemedy}`
      : `${failing}, although it has passed --ready-path`;
  }

  /** The responses since the last sample, if there were any. */
  #count(
    worker: WatchedWorker,
    nowMs: number,
  ): { worker: WatchedWorker; record: EarlyRecord; counts: ResponseCounts }[] {
    const counted = this.#figures.responsesOf(worker.slot.id, worker.incarnation);
    const expectsRequests = nowMs - this.#respondedAtMs < firstReportMs;
    const record = this.#records.get(worker) ?? { counted, failedAtMs: null, hasServed: false, expectsRequests };
    this.#records.set(worker, record);
    const counts = {
      requests: counted.requests - record.counted.requests,
      errors: counted.errors - record.counted.errors,
    };
    record.counted = counted;
    if (counts.requests <= 0) return [];
    this.#respondedAtMs = nowMs;
    return [{ worker, record, counts }];
  }
}
