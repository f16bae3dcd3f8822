import { acceptFirstMs } from './limits.ts';

/**
 * Lets the balancer accept all waiting connections before it forwards more requests. Node accepts one connection in each turn of its event
 * loop (libuv pull request 3696), and a turn that forwards hundreds of requests is long. So the last of a crowd would wait for hundreds of
 * long turns. A turn that forwards nothing takes microseconds.
 */
export class AcceptFirst {
  /** What waits for the backlog to be empty. Null if nothing has to wait. */
  #deferred: (() => void)[] | null = null;
  #hasAccepted = false;
  #sinceMs = 0;

  get isAccepting(): boolean {
    return this.#deferred !== null;
  }

  /** Call for each connection. More may be waiting behind it, which only the next turn shows. */
  accepted(): void {
    this.#hasAccepted = true;
    if (this.#deferred !== null) return;
    this.#deferred = [];
    this.#sinceMs = performance.now();
    setImmediate(this.#endTurn);
  }

  /** Call only while `isAccepting`. `act` must not throw. */
  defer(act: () => void): void {
    this.#deferred?.push(act);
  }

  readonly #endTurn = (): void => {
    const isMoreLikely = this.#hasAccepted;
    this.#hasAccepted = false;
    if (isMoreLikely && performance.now() - this.#sinceMs < acceptFirstMs) {
      setImmediate(this.#endTurn);
      return;
    }
    const deferred = this.#deferred ?? [];
    this.#deferred = null;
    for (const act of deferred) act();
  };
}
