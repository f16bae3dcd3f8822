import type { RequestId, SessionId } from '@limpet/core';

/** How long a session waits for requests that still run at its former home, in milliseconds. What they change later may come too late. */
export const handoverMs = 2_000;

interface Handover {
  /** The requests, and the log of the member that they run at. */
  readonly running: Map<RequestId, string>;
  readonly untilMs: number;
}

/** Sessions that requests still run on at another member than their home. */
export class Handovers {
  readonly #handovers = new Map<SessionId, Handover>();

  /** Whether one of the sessions passes the test. */
  some(test: (id: SessionId) => boolean): boolean {
    for (const id of this.#handovers.keys()) if (test(id)) return true;
    return false;
  }

  running(id: SessionId, requests: readonly RequestId[], log: string, nowMs: number): void {
    const known = this.#handovers.get(id);
    const handover = known ?? { running: new Map(), untilMs: nowMs + handoverMs };
    for (const request of requests) handover.running.set(request, log);
    this.#handovers.set(id, handover);
  }

  finished(id: SessionId, request: RequestId): void {
    const handover = this.#handovers.get(id);
    if (handover?.running.delete(request) && handover.running.size === 0) this.#handovers.delete(id);
  }

  /** Forgets the requests of workers that have ended, and handovers whose time is over. */
  sweep(isEnded: (log: string) => boolean, nowMs: number): void {
    for (const [id, { running, untilMs }] of this.#handovers) {
      for (const [request, log] of running) if (isEnded(log)) running.delete(request);
      if (running.size === 0 || nowMs >= untilMs) this.#handovers.delete(id);
    }
  }

  /** Whether the session has to wait: another change would keep those of the running requests from being made. */
  isOpen(id: SessionId, now: () => number): boolean {
    const handover = this.#handovers.get(id);
    return handover !== undefined && now() < handover.untilMs;
  }
}
