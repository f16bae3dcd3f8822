import {
  type CounterHistory,
  emptyHistory,
  type RequestResult,
  stepHistory,
} from '../../../packages/demo/src/load/history.ts';
import type { TestResponse } from '../client.ts';

const answered = (effect: 'add' | 'read', response: TestResponse): RequestResult => ({
  kind: 'answered',
  effect,
  marker: null,
  counter: Number(response.json().count),
  node: null,
});

/** Checks every response in one session of the counter app against the acknowledged writes, and counts failures. */
export class CounterCheck {
  #history: CounterHistory = emptyHistory;
  lost = 0;
  doubled = 0;
  /** Writes with the outcome `unknown` or `executed`, or whose connection broke. */
  unknown = 0;
  /** Writes refused as `not-executed`. */
  refused = 0;
  /** Writes that failed in any other way. */
  failedWrites = 0;
  failedReads = 0;
  readonly notes: string[] = [];

  /** Checks the response to an increment; `null` means that the connection broke. */
  wrote(response: TestResponse | null): void {
    if (response?.status === 200) {
      this.#take(answered('add', response), 'POST');
    } else if (response?.outcome === 'executed') {
      this.unknown += 1;
      this.#take({ kind: 'ran', effect: 'add' }, 'POST');
    } else if (response?.outcome === 'not-executed') {
      this.refused += 1;
      this.#note(`POST refused: ${response.status}`);
    } else {
      this.unknown += 1;
      this.#take({ kind: 'uncertain', effect: 'add' }, 'POST');
      if (response?.outcome === 'unknown') return;
      this.failedWrites += 1;
      this.#note(`POST failed: ${response ? `${response.status} ${response.body.slice(0, 80)}` : 'connection'}`);
    }
  }

  /** Checks the response to a read of the counter; `null` means that the connection broke. */
  read(response: TestResponse | null): void {
    if (response?.status === 200) {
      this.#take(answered('read', response), 'GET');
      return;
    }
    this.failedReads += 1;
    this.#note(`GET failed: ${response ? `${response.status} ${response.outcome}` : 'connection'}`);
  }

  /** A lower bound of the number of acknowledged writes. */
  get acknowledged(): number {
    return this.#history.least;
  }

  #take(happening: RequestResult, what: string): void {
    const { least, most } = this.#history;
    const { history, findings } = stepHistory(this.#history, happening);
    this.#history = history;
    for (const finding of findings) {
      if (finding.kind === 'moved') continue;
      this[finding.kind] += finding.adds;
      this.#note(`${what} says ${history.least}, before it were ${least} to ${most}`);
    }
  }

  #note(text: string): void {
    if (this.notes.length < 5) this.notes.push(text);
  }
}

/** Sums of many sessions. */
export interface CheckTotals {
  readonly sessions: number;
  readonly acknowledged: number;
  readonly failedReads: number;
  readonly refused: number;
  readonly unknown: number;
  readonly failedWrites: number;
  readonly lost: number;
  readonly doubled: number;
  readonly notes: readonly string[];
}

export function totalsOf(checks: readonly CounterCheck[]): CheckTotals {
  const sum = (pick: (check: CounterCheck) => number): number =>
    checks.reduce((total, check) => total + pick(check), 0);
  return {
    sessions: checks.length,
    acknowledged: sum((check) => check.acknowledged),
    failedReads: sum((check) => check.failedReads),
    refused: sum((check) => check.refused),
    unknown: sum((check) => check.unknown),
    failedWrites: sum((check) => check.failedWrites),
    lost: sum((check) => check.lost),
    doubled: sum((check) => check.doubled),
    notes: checks.flatMap((check) => check.notes).slice(0, 20),
  };
}
