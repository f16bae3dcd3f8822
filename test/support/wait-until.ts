import { setTimeout as sleep } from 'node:timers/promises';

/** A wait that takes this long has hung. The limit ends broken tests, and says nothing about speed. */
export const hangMs = 60_000;

/** The polling interval for a state of a cluster that lasts. A status costs its supervisor milliseconds, which the other tests need. */
export const statusEveryMs = 100;

export interface WaitOptions {
  /** The timeout in milliseconds. */
  readonly timeout?: number;
  /** The polling interval in milliseconds. */
  readonly every?: number;
  /** Describes the condition in the timeout error. */
  readonly what?: string;
}

/**
 * Polls until `condition` returns a truthy value, and returns that. An error thrown by `condition` counts as "not yet" and is
 * reported on timeout.
 */
export async function waitUntil<T>(condition: () => T | Promise<T>, options: WaitOptions = {}): Promise<T> {
  const { timeout = hangMs, every = 20, what = 'the condition' } = options;
  const endsAt = performance.now() + timeout;
  let last: unknown = null;
  for (;;) {
    try {
      const value = await condition();
      if (value) return value;
      last = null;
    } catch (error) {
      last = error;
    }
    if (performance.now() > endsAt) {
      throw new Error(`waited ${timeout} ms in vain for ${what}`, last === null ? undefined : { cause: last });
    }
    await sleep(every);
  }
}

/** Only for tests in which the duration itself matters, such as a load that must last a given time. */
export const spanOf = (ms: number): Promise<void> => sleep(ms);
