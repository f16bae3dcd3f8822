import type { ServerResponse } from 'node:http';
import { type RequestId, type SetEntry, SwapRemoveSet } from '@limpet/core';

export interface RunningRequest extends SetEntry {
  readonly request: RequestId;
  /** Null for an upgrade. */
  readonly response: ServerResponse | null;
  /** Its connection has ended before its handler. */
  isLingering: boolean;
}

/** The requests that run in this worker. A crash report lists them, and a graceful stop waits for them. */
export class RunningRequests {
  readonly #runs = new SwapRemoveSet<RunningRequest>();
  #size = 0;
  readonly #waiting = new Set<() => void>();
  /** Called before each request, and when a response is written. */
  onProgress: () => void = () => {};

  /** Excludes requests whose connection has ended. */
  get size(): number {
    return this.#size;
  }

  /** Includes handlers whose connection has ended, since they too can crash the worker. */
  list(): readonly RequestId[] {
    return [...new Set([...this.#runs].map(({ request }) => request))];
  }

  /** Two attempts of one request may overlap, because a handler keeps running when the balancer abandons its connection. */
  begin<Run extends RunningRequest>(run: Run): Run {
    this.onProgress();
    this.#runs.enter(run);
    this.#size++;
    return run;
  }

  /** Whether another attempt of the request runs here too. */
  overlaps(request: RequestId): boolean {
    return [...this.#runs].filter((run) => run.request === request && !run.isLingering).length > 1;
  }

  /** Its connection has ended; its handler may still be at work until `end`. */
  linger(run: RunningRequest): void {
    if (run.isLingering) return;
    run.isLingering = true;
    this.#size--;
    if (this.#waiting.size > 0) for (const check of this.#waiting) check();
  }

  end(run: RunningRequest): void {
    this.linger(run);
    this.#runs.leave(run);
  }

  /** The requests whose client still waits. */
  open(): readonly RunningRequest[] {
    return [...this.#runs].filter(({ isLingering }) => !isLingering);
  }

  /** Resolves when nothing runs, or `waitMs` are over. */
  async idle(waitMs: number): Promise<void> {
    await this.until(() => this.#size === 0, waitMs);
  }

  /** Checks `isDone` whenever a request ends. Resolves with its result when it is true, or `waitMs` are over. */
  until(isDone: () => boolean, waitMs: number): Promise<boolean> {
    if (isDone()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (result: boolean): void => {
        clearTimeout(timer);
        this.#waiting.delete(check);
        resolve(result);
      };
      const check = (): void => {
        if (isDone()) end(true);
      };
      const timer = setTimeout(() => end(isDone()), Math.max(0, waitMs));
      this.#waiting.add(check);
    });
  }
}
