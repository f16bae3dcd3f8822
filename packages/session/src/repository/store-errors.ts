import type { RepositoryCounters, StoreTrouble } from '@limpet/core';

const consequences: { readonly [T in StoreTrouble]: string } = {
  fail: 'requests with a session are refused until it does',
  'serve-from-memory': 'sessions in memory are served, and written when it does',
};

/** Counts and logs this process's repository errors. */
export class StoreErrors {
  readonly #report: (text: string) => void;
  #refused = 0;
  #restored = 0;
  #lost = 0;
  #lastError: RepositoryCounters['lastError'];

  constructor(report: (text: string) => void) {
    this.#report = report;
  }

  /** A request was refused, or the outcome of its write is unknown. */
  refused(): void {
    this.#refused += 1;
  }

  silent(mode: StoreTrouble): void {
    this.#report(`the repository does not answer: ${consequences[mode]}`);
  }

  /** A connection error or an error reply. */
  failed(text: string): void {
    this.#lastError = { text, at: Date.now() };
    this.#report(`the repository: ${text}`);
  }

  /** The repository had lost an acknowledged version, which was rewritten from the cache. */
  restored(): void {
    this.#restored += 1;
    this.#report('the repository has lost changes to a session: they are written again from memory');
  }

  /** A change that was acknowledged to a client is permanently lost. */
  lost(why: string): void {
    this.#lost += 1;
    this.#report(`a change is lost that was answered as saved: ${why}`);
  }

  read(): RepositoryCounters {
    return {
      refused: this.#refused,
      restored: this.#restored,
      lost: this.#lost,
      ...(this.#lastError && { lastError: this.#lastError }),
    };
  }
}
