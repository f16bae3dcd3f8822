import type { Config } from '@limpet/config';
import { ownReason } from '../base/events.ts';
import { type Checkpoint, hasFailedAll, type VersionRequests, type VersionVerdict } from '../base/version-verdict.ts';
import {
  evidenceMs,
  explainedErrors,
  lastOf,
  noResponses,
  type ResponseCounts,
  type ResponseSample,
  requestsMin,
  sumOf,
  trimHistory,
  usualOf,
  withoutBurst,
} from './response-history.ts';
import type { TrafficTotals } from './traffic.ts';

/** Balancers report every second, so a new worker's first responses are known after this time. */
export const firstReportMs = 2_200;
/** Many apps listen before they have their database. That moment is a worker's first three seconds, and their report comes a second later. */
export const firstMomentMs = 4_000;
/** A worker whose first response is 503 says that it is still starting, and its version gets ten seconds. */
const longFirstMomentMs = 11_000;
/** After a long first moment, a version is watched as long as a watch of ten seconds lasts after a short one. */
const longWatchMs = longFirstMomentMs + 6_000;
/** A quiet site never has that many at a time. Its deploy is judged by all its requests, once so many have failed. */
const quietErrorsMin = 5;
/** A new worker is failing if its share of errors exceeds twice that of the older ones by this much. */
const excessShare = 0.05;

const readyPathRemedy = 'With --ready-path <path>, a worker gets users only when that path responds without an error';

type JudgeOptions = Pick<Config, 'readyPath' | 'readyTimeoutMs' | 'watch'>;

interface JudgedFigures extends Pick<TrafficTotals, 'responsesOf'> {
  requestsOf(version: string): VersionRequests;
}

interface JudgedWorker {
  readonly slot: { readonly id: string; readonly version: { readonly name: string } };
  readonly incarnation: number;
  readonly readyAt: number | null;
  readonly wasUnavailable?: boolean;
}

interface JudgedVersion {
  readonly name: string;
  /** In percent. Null: any share of errors is allowed. */
  readonly errorsMax: number | null;
  readonly isErrorsDefault?: true;
}

/** `unheard`: its first responses are awaited. `failing`: it responds with 5xx where older workers do not. */
export type FirstResponses = 'unheard' | 'failing' | 'serving';

interface WorkerRecord {
  counted: ResponseCounts;
  /** When its last responses were failures; null if they were not. */
  failedAtMs: number | null;
  hasServed: boolean;
  /** Other workers had requests just before it was ready, so it will get some too. */
  readonly expectsRequests: boolean;
}

interface VersionRecord {
  counted: ResponseCounts;
  /** When each of its nodes was first ready. Its first moment follows the last of them, because the users come then. */
  readonly readyAts: Map<string, number>;
  /** The first response of one of its workers was 503. */
  wasUnavailable: boolean;
  /** All responses but those of its first moment. */
  later: ResponseCounts;
  /** The responses that show what is usual for it, however old. */
  history: readonly ResponseSample[];
  samples: readonly ResponseSample[];
}

/**
 * Decides whether new code fails. A restart asks about each new worker, which is compared with the older ones. A deploy asks about its
 * version, which has a limit of its own. The judge only watches the responses to users, and sends no request itself.
 */
export class ResponseJudge {
  readonly #figures: JudgedFigures;
  readonly #options: JudgeOptions;
  readonly #warn: (message: string) => void;
  readonly #workers = new WeakMap<JudgedWorker, WorkerRecord>();
  readonly #versions = new Map<string, VersionRecord>();
  /** The latest responses of all workers. */
  #samples: readonly ResponseSample[] = [];
  #sampledAtMs = 0;
  #hasWarned = false;
  #hasAdvised = false;

  constructor(figures: JudgedFigures, options: JudgeOptions, warn: (message: string) => void) {
    this.#figures = figures;
    this.#options = options;
    this.#warn = warn;
  }

  sample(workers: readonly JudgedWorker[], nowMs: number): void {
    this.#sampledAtMs = nowMs;
    const expectsRequests = this.#samples.some(({ atMs }) => nowMs - atMs < firstReportMs);
    const fresh = workers.flatMap((worker) => {
      const { slot, incarnation, readyAt } = worker;
      if (readyAt === null) return [];
      const version = this.#recordOf(slot.version.name);
      if (!version.readyAts.has(slot.id)) version.readyAts.set(slot.id, readyAt);
      version.wasUnavailable ||= worker.wasUnavailable === true;
      const counted = this.#figures.responsesOf(slot.id, incarnation);
      const record = this.#workers.getOrInsert(worker, {
        counted,
        failedAtMs: null,
        hasServed: false,
        expectsRequests,
      });
      return takeSample(record, counted, readyAt, nowMs).map((sample) => ({ worker, record, sample }));
    });
    this.#samples = keepRecent([...this.#samples, ...fresh.map(({ sample }) => sample)], nowMs);
    for (const { worker, record, sample } of fresh) if (!record.hasServed) this.#judgeWorker(worker, record, sample);
    for (const [name, record] of this.#versions) {
      const added = takeSample(record, this.#figures.requestsOf(name), readyAtOf(record), nowMs);
      record.later = sumOf([record.later, ...added.filter((sample) => !isOfFirstMoment(record, sample))]);
      if (added.length > 0) record.history = trimHistory([...record.history, ...added]);
      record.samples = keepRecent([...record.samples, ...added], nowMs);
    }
  }

  #recordOf(version: string): VersionRecord {
    return this.#versions.getOrInsertComputed(version, () => ({
      counted: noResponses,
      readyAts: new Map(),
      wasUnavailable: false,
      later: noResponses,
      history: [],
      samples: [],
    }));
  }

  #historyOf(version: string): readonly ResponseSample[] {
    return this.#versions.get(version)?.history ?? [];
  }

  #judgeWorker(worker: JudgedWorker, record: WorkerRecord, sample: ResponseSample): void {
    const { requests, errors, atMs, readyAt } = sample;
    const older = sumOf(this.#samples.filter((one) => one.readyAt < readyAt));
    const usualShare = older.errors / Math.max(1, older.requests);
    const isOld = atMs - readyAt > this.#options.readyTimeoutMs + evidenceMs;
    record.hasServed = isOld || errors / requests <= 2 * usualShare + excessShare;
    if (record.hasServed && record.failedAtMs !== null && record.failedAtMs - readyAt < firstMomentMs)
      this.#adviseReadyPath(worker);
    record.failedAtMs = record.hasServed ? null : atMs;
    if (record.hasServed || this.#hasWarned || errors < requests) return;
    // In development, the app's own error says it all.
    if (this.#options.watch && !worker.wasUnavailable) return;
    this.#hasWarned = true;
    this.#warn(`${worker.slot.id} is new, and ${this.reasonOf(worker, atMs)}`);
  }

  /** A 500 may have any cause, so this advice waits until the worker serves. A 503 has had it at once. */
  #adviseReadyPath({ slot, wasUnavailable }: JudgedWorker): void {
    if (this.#hasAdvised || wasUnavailable || this.#options.watch || this.#options.readyPath !== null) return;
    this.#hasAdvised = true;
    this.#warn(`${slot.id} serves now, but failed some requests just after it started listening. ${readyPathRemedy}`);
  }

  /** A worker about which nothing is known counts as serving, as it would under pm2. */
  firstResponsesOf(worker: JudgedWorker, nowMs: number): FirstResponses {
    const record = this.#workers.get(worker);
    if (record?.failedAtMs != null) return nowMs - record.failedAtMs < evidenceMs ? 'failing' : 'serving';
    const isYoung = worker.readyAt !== null && nowMs - worker.readyAt < firstReportMs;
    return isYoung && record?.expectsRequests !== false && !record?.hasServed ? 'unheard' : 'serving';
  }

  /** Null unless the worker is failing. */
  reasonOf(worker: JudgedWorker | null, nowMs = performance.now()): string | null {
    if (worker === null || this.firstResponsesOf(worker, nowMs) !== 'failing') return null;
    const failing = 'it responds with status 5xx';
    if (!worker.wasUnavailable) return failing;
    if (this.#options.readyPath !== null) return `${failing}, although it has passed --ready-path`;
    return `${failing}. Its 503 suggests that the app listens before it can serve. ${readyPathRemedy}`;
  }

  /** `replaced`: the version that its deploy replaces; null for a canary. */
  verdictOf(version: JudgedVersion, replaced: string | null, checkpoint: Checkpoint): VersionVerdict {
    const highShare = this.#findHighShare(version, replaced);
    if (highShare !== null) return { kind: 'fail', why: ownReason(highShare) };
    if (checkpoint === 'serving') return { kind: 'pass' };
    const totalFailure = this.#findTotalFailure(version);
    if (this.#needsTime(version) && (checkpoint === 'end' || totalFailure !== null)) return { kind: 'wait' };
    return totalFailure === null ? { kind: 'pass' } : { kind: 'fail', why: ownReason(totalFailure) };
  }

  /** Why the version's share of errors is too high, or null. */
  #findHighShare({ name, errorsMax, isErrorsDefault }: JudgedVersion, replaced: string | null): string | null {
    const record = this.#versions.get(name);
    if (errorsMax === null || record === undefined) return null;
    const history = replaced === null ? [] : withoutBurst(this.#historyOf(replaced), readyAtOf(record));
    const suspect = [
      recentOf(record),
      replaced === null ? this.#neverServed(name, record) : this.#quietOf(record, replaced, history),
    ];
    // A limit that the operator has chosen holds whatever the old version does.
    const usual = isErrorsDefault ? usualOf(history) : noResponses;
    const isTooMany = ({ requests, errors }: ResponseCounts): boolean =>
      failedPercentOf({ requests, errors: errors - explainedErrors(usual, requests) }) > errorsMax;
    const failed = suspect.find((counts) => counts !== null && isTooMany(counts));
    return failed ? `${failed.errors} of its last ${failed.requests} requests failed, more than ${errorsMax} %` : null;
  }

  /**
   * All responses of a canary whose first moment is over, if that had enough requests and the canary has served none so far. A deploy
   * finds such a failure at its checkpoints, but a canary has none, and may get no further request.
   */
  #neverServed(name: string, { counted, later }: VersionRecord): ResponseCounts | null {
    const counts = this.#figures.requestsOf(name);
    const hasEnough = counted.requests - later.requests >= requestsMin;
    return hasEnough && hasFailedAll(counts) && !this.isInFirstMoment(name) ? counts : null;
  }

  /** Whether the version's failures are still forgiven. Its verdict may then change without any further request. */
  isInFirstMoment(version: string): boolean {
    const record = this.#versions.get(version);
    return record !== undefined && isOfFirstMoment(record, { atMs: this.#sampledAtMs, readyAt: readyAtOf(record) });
  }

  /**
   * The responses by which a quiet site is judged; null if too few have failed. There, one route that fails anyway can be a large share. So
   * the old version's share, in all or of late, is allowed twice over.
   */
  #quietOf({ later }: VersionRecord, replaced: string, history: readonly ResponseSample[]): ResponseCounts | null {
    const latest = sumOf(lastOf(history, requestsMin));
    const oldPercent = Math.max(...[this.#figures.requestsOf(replaced), latest].map(failedPercentOf));
    return later.errors >= quietErrorsMin && failedPercentOf(later) > 2 * oldPercent ? later : null;
  }

  /** Says so if the version has failed every request so far, however few. Null otherwise, or if any share of errors is allowed. */
  #findTotalFailure({ name, errorsMax }: JudgedVersion): string | null {
    const counts = this.#figures.requestsOf(name);
    if (errorsMax === null || errorsMax >= 100 || !hasFailedAll(counts)) return null;
    const { clientErrors, errors } = counts;
    const failed = errors === 1 ? 'its only request has failed' : `all its ${errors} requests have failed`;
    const why = clientErrors === 0 ? failed : `${failed}, apart from ${clientErrors} with status 4xx`;
    const record = this.#versions.get(name);
    const hasFailedLater = record?.samples.some((sample) => !isOfFirstMoment(record, sample));
    if (this.#options.readyPath !== null || hasFailedLater) return why;
    return `${why}. If the app listens before it can serve, start Limpet with --ready-path <path>`;
  }

  /** Whether the version's watch has to go on. A long first moment would otherwise fill all of it, and no failure would count. */
  #needsTime({ name }: JudgedVersion): boolean {
    const record = this.#versions.get(name);
    return record?.wasUnavailable === true && this.#sampledAtMs - readyAtOf(record) < longWatchMs;
  }

  forget(version: string): void {
    this.#versions.delete(version);
  }
}

/** The version's recent responses; null if they are too few. Its first moment counts only if it has failed every request since. */
function recentOf(record: VersionRecord): ResponseCounts | null {
  const later = sumOf(record.samples.filter((sample) => !isOfFirstMoment(record, sample)));
  const failsAll = later.requests > 0 && later.errors === later.requests;
  const recent = failsAll ? sumOf(record.samples) : later;
  return recent.requests < requestsMin ? null : recent;
}

/** The responses since the record's last count, if there were any. */
function takeSample(
  record: { counted: ResponseCounts },
  counted: ResponseCounts,
  readyAt: number,
  atMs: number,
): readonly ResponseSample[] {
  const requests = counted.requests - record.counted.requests;
  const errors = counted.errors - record.counted.errors;
  record.counted = counted;
  return requests > 0 ? [{ requests, errors, atMs, readyAt }] : [];
}

const failedPercentOf = ({ requests, errors }: ResponseCounts): number => (100 * errors) / Math.max(1, requests);

const readyAtOf = ({ readyAts }: VersionRecord): number => Math.max(...readyAts.values());

const isOfFirstMoment = (
  { wasUnavailable }: VersionRecord,
  { atMs, readyAt }: Pick<ResponseSample, 'atMs' | 'readyAt'>,
): boolean => atMs - readyAt < (wasUnavailable ? longFirstMomentMs : firstMomentMs);

const keepRecent = (samples: readonly ResponseSample[], nowMs: number): readonly ResponseSample[] =>
  samples.filter(({ atMs }) => nowMs - atMs < evidenceMs);
