import { type UpstreamReport, usersReportedMax } from '@limpet/core';

type UpstreamCounts = Pick<UpstreamReport, 'served' | 'errors' | 'refused' | 'broken' | 'late'>;

/** An upstream's counters since the last report. */
export class UpstreamStats {
  #counts = noCounts();
  #users = new Set<number>();
  #statusClasses = [0, 0, 0, 0, 0];
  #failure: string | null = null;
  #moved = 0;
  #failedInRow = 0;
  #isNews = false;

  /** `user` identifies the client, if known. */
  answered(status: number, user: number | null): void {
    this.#note(status < 500 ? 'served' : 'errors');
    const at = Math.min(4, Math.floor(status / 100) - 1);
    this.#statusClasses[at] = (this.#statusClasses[at] ?? 0) + 1;
    if (user !== null && this.#users.size < usersReportedMax) this.#users.add(user);
  }

  failed(how: 'refused' | 'broken' | 'late', reason: string): void {
    this.#failure = reason;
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
    const reported = {
      ...this.#counts,
      failedInRow: this.#failedInRow,
      moved: this.#moved,
      users: [...this.#users],
      statusClasses: this.#statusClasses,
      ...(this.#failure !== null && { failure: this.#failure }),
    };
    this.#statusClasses = [0, 0, 0, 0, 0];
    this.#failure = null;
    this.#counts = noCounts();
    this.#users = new Set();
    this.#moved = 0;
    this.#isNews = false;
    return reported;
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
