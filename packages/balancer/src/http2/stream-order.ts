import { setImmediate as nextTurn } from 'node:timers/promises';
import { isSafe } from '@limpet/core';
import { InputTimeout } from '@limpet/system';
import { liveBodyMs } from '../limits/limits.ts';
import type { RequestTurn } from '../proxy/handle-request.ts';

/** A write of which no byte of the body comes holds others back no longer than this. */
const holdMs = 2 * liveBodyMs;

/**
 * Keeps the requests of one connection in the order of their streams. The balancer buffers a body before it routes the request, so a later
 * request with a shorter body, or with none, would get ahead. A write waits until the earlier writes are routed. A read waits only for those
 * that have come with it, so that a slow upload delays no page.
 */
export class StreamOrder {
  /** Resolves when all writes so far are routed. Null if they are. */
  #writes: Promise<void> | null = null;

  /** Undefined: the request neither waits nor makes others wait. */
  enter(method: string): RequestTurn | undefined {
    const earlier = this.#writes;
    if (isSafe(method))
      return earlier === null ? undefined : { wait: () => Promise.race([earlier, nextTurn()]), end() {} };
    let pass = (): void => {};
    const own = new Promise<void>((resolve) => {
      pass = resolve;
    });
    const timer = new InputTimeout(pass, holdMs);
    const writes = Promise.all([earlier, own]).then(() => {
      timer.clear();
      if (this.#writes === writes) this.#writes = null;
    });
    this.#writes = writes;
    return { wait: () => earlier, end: pass };
  }
}
