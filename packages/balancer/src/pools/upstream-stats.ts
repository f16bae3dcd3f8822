import { type UpstreamReport, usersReportedMax } from '@limpet/core';

type UpstreamCounts = Pick<UpstreamReport, 'served' | 'errors' | 'refused' | 'broken' | 'late'>;

/** An upstream's counters since the last report. */
export class UpstreamStats {
  #counts = noCounts();
  #users = new Set<number>();
  #moved = 0;
  #failedInRow = 0;
  #isNews = false;

  /** `user` identifies the client, if known. */
  answered(status: number, user: number | null): void {
    this.#note(status < 500 ? 'served' : 'errors');
    if (user !== null && this.#users.size < usersReportedMax) this.#users.add(user);
  }

  failed(how: 'refused' | 'broken' | 'late'): void {
    this.#note(how);
  }

  /** Counts an affinity miss. */
  moved(): void {
    this.#moved += 1;
    this.#isNews = true;
  }

  /** Whether there is anything to report. */
  get isNews(): boolean {
    return this.#isNews;
  }

  take(): Omit<UpstreamReport, 'pool' | 'name' | 'inFlight'> {
    const told = { ...this.#counts, failedInRow: this.#failedInRow, moved: this.#moved, users: [...this.#users] };
    this.#counts = noCounts();
    this.#users = new Set();
    this.#moved = 0;
    this.#isNews = false;
    return told;
  }

  #note(what: keyof UpstreamCounts): void {
    this.#counts[what] += 1;
    this.#failedInRow = what === 'served' ? 0 : this.#failedInRow + 1;
    this.#isNews = true;
  }
}

const noCounts = (): { -readonly [Key in keyof UpstreamCounts]: number } => ({
  served: 0,
  errors: 0,
  refused: 0,
  broken: 0,
  late: 0,
});
