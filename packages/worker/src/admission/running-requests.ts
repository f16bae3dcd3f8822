import { type RequestId, type SetEntry, SwapRemoveSet } from '@limpet/core';

export interface RunningRequest extends SetEntry {
  readonly request: RequestId;
  /** Its connection has ended before its handler. */
  isLingering: boolean;
}

/** The requests that run in this worker. A crash report lists them, and a graceful stop waits for them. */
export class RunningRequests {
  readonly #runs = new SwapRemoveSet<RunningRequest>();
  #size = 0;
  readonly #waiting = new Set<() => void>();

  /** Excludes requests whose connection has ended. */
  get size(): number {
    return this.#size;
  }

  /** Includes handlers whose connection has ended, since they too can crash the worker. */
  list(): readonly RequestId[] {
    return [...new Set([...this.#runs].map(({ request }) => request))];
  }

  /** Two attempts of one request may overlap, because a handler keeps running when the balancer abandons its connection. */
  begin(request: RequestId): RunningRequest {
    const run = { request, isLingering: false, at: 0 };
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
    if (this.#size > 0) return;
    // Each removes itself: `clear` would allocate a table for every request.
    for (const end of this.#waiting) end();
  }

  end(run: RunningRequest): void {
    this.linger(run);
    this.#runs.leave(run);
  }

  /** Resolves when nothing runs, or `waitMs` are over. */
  idle(waitMs: number): Promise<void> {
    if (this.#size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(end);
        resolve();
      };
      const timer = setTimeout(end, waitMs);
      this.#waiting.add(end);
    });
  }
}
