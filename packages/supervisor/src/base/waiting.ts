import { setTimeout as sleep } from 'node:timers/promises';
import { InputTimeout } from '@limpet/system';

/** `Promise.withResolvers`, but a rejection before the promise is awaited does not end the process. */
export function defer<T>(): PromiseWithResolvers<T> {
  const deferred = Promise.withResolvers<T>();
  deferred.promise.catch(() => {});
  return deferred;
}

/** Resolves with the promise's value, or with `late` after `ms`. */
export function within<T, Late>(ms: number, promise: Promise<T>, late: Late): Promise<T | Late> {
  const timeout = defer<Late>();
  const timer = new InputTimeout(() => timeout.resolve(late), ms);
  return Promise.race([promise, timeout.promise]).finally(() => timer.clear());
}

const pollMs = 10;

/**
 * Polls until the condition holds, and resolves with false if it does not within `limitMs`. The time starts again whenever the value of
 * `progress` changes.
 */
export async function pollUntil(isDone: () => boolean, limitMs: number, progress = (): number => 0): Promise<boolean> {
  let last = Number.NaN;
  let sinceMs = 0;
  while (!isDone()) {
    const now = progress();
    if (now !== last) sinceMs = performance.now();
    last = now;
    if (performance.now() - sinceMs >= limitMs) return false;
    await sleep(pollMs);
  }
  return true;
}
