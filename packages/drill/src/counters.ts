import { createHistogram } from 'node:perf_hooks';
import { unreachable } from '@limpet/core';
import type { FaultKind } from './fault-kinds.ts';
import type { HistoryEntry, OperationResult } from './history.ts';
import type { Anomaly } from './model.ts';

/** Measured times in milliseconds, to three significant digits. */
export class Samples {
  /** Of microseconds, because it takes only whole numbers from 1. */
  readonly #histogram = createHistogram();
  #most = 0;

  add(ms: number): void {
    this.#most = Math.max(this.#most, ms);
    this.#histogram.record(Math.max(1, Math.round(ms * 1_000)));
  }

  summary(): Percentiles | null {
    const { count } = this.#histogram;
    const percentile = (percent: number): number => Math.min(this.#most, this.#histogram.percentile(percent) / 1_000);
    return count === 0 ? null : { count, p50: percentile(50), p99: percentile(99), max: this.#most };
  }
}

export interface Percentiles {
  readonly count: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** Only this many notes and examples are stored. The counters have no limit. */
const notesMax = 20;
const evidenceMax = 20;

/** An impossible response, and the preceding requests of its session. */
export interface Evidence {
  readonly anomaly: Anomaly;
  readonly user: string;
  readonly entries: readonly HistoryEntry[];
}

export class DrillCounters {
  requests = 0;
  /** GETs that failed despite the retries that a browser would make. */
  failedIdempotent = 0;
  /** GETs that were hit by two deaths and got 502 `unknown`, because the balancer does not risk a third node (contributing/design.md). */
  metTwoDeaths = 0;
  /** GETs that were retried after a 503 with `Retry-After`. */
  cameBack = 0;
  acknowledged = 0;
  /** Writes with an Idempotency-Key, which are retried until they get a response. */
  keyed = 0;
  /** Writes answered `not-executed`: nothing was lost, the client had to send them again. */
  refused = 0;
  /** Writes that may or may not have run. */
  unknown = 0;
  /** Writes that ran but whose response was lost. */
  executed = 0;
  /** Requests that were cut off when their balancer died. */
  cutByBalancer = 0;
  lostWrites = 0;
  doubledEffects = 0;
  lostSessions = 0;
  /** Impossible responses other than the three kinds above. */
  otherAnomalies = 0;
  /** Responses left unchecked because there were too many possible orders. */
  undecided = 0;
  /** Responses checked against the history of their session. */
  checked = 0;
  /** Reads that found their data in the session (warm) or had to load it (cold). Only `limpet compare` uses them. */
  warm = 0;
  cold = 0;
  readonly latency = new Samples();
  /** Unacknowledged writes, by the preceding fault and their outcome. */
  readonly unacknowledged = new Map<FaultKind | 'none', Record<'unknown' | 'ran' | 'refused', number>>();
  #fault: FaultKind | 'none' = 'none';
  readonly notes: string[] = [];
  readonly evidence: Evidence[] = [];

  /** Attributes the following writes to this fault. */
  begin(fault: FaultKind): void {
    this.#fault = fault;
  }

  wrote({ kind }: OperationResult): void {
    if (kind === 'answered') {
      this.acknowledged += 1;
      return;
    }
    if (kind === 'refused') this.refused += 1;
    else if (kind === 'ran') this.executed += 1;
    else this.unknown += 1;
    this.unacknowledged.getOrInsert(this.#fault, { unknown: 0, ran: 0, refused: 0 })[kind] += 1;
  }

  addNote(text: string): void {
    if (this.notes.length < notesMax) this.notes.push(this.#fault === 'none' ? text : `after ${this.#fault}: ${text}`);
  }

  add(anomaly: Anomaly, user: string, entries: readonly HistoryEntry[]): void {
    if (this.evidence.length < evidenceMax) this.evidence.push({ anomaly, user, entries });
    switch (anomaly.kind) {
      case 'lost':
        this.lostWrites += anomaly.count;
        return;
      case 'doubled':
        this.doubledEffects += anomaly.count;
        return;
      case 'lost-session':
        this.lostSessions += anomaly.count;
        return;
      case 'undecided':
        this.undecided += 1;
        return;
      case 'resurrected':
      case 'foreign':
      case 'reordered':
      case 'torn':
        this.otherAnomalies += 1;
        return;
      default:
        unreachable(anomaly.kind);
    }
  }

  /** True if nothing was lost, doubled or failed, and at least one response was checked. */
  get isWhole(): boolean {
    const { failedIdempotent, lostWrites, doubledEffects, lostSessions, otherAnomalies, undecided } = this;
    return (
      failedIdempotent + lostWrites + doubledEffects + lostSessions + otherAnomalies + undecided === 0 &&
      this.checked > 0
    );
  }
}
