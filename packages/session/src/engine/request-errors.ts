import type { LimpetError } from '@limpet/core';

/** What refuses the request that an error belongs to. Registered by name: the worker around the app may have a copy of this file of its own. */
const refusal = Symbol.for('limpet.refusal');

/** An app wraps an error in another now and then: so many causes are looked at. */
const causesMax = 8;

type Refusable = { readonly [refusal]?: () => void };

let isGuarding = false;

/** By its name: one that comes from the worker around the app is of the worker's copy of the class. */
const isOwnError = (error: unknown): error is LimpetError => error instanceof Error && error.name === 'LimpetError';

/**
 * Says whose request an error of the session layer belongs to. The app may catch it like any other error. When it does not, `refuse` is
 * called and the process goes on: what one user does must not end the requests of all others.
 */
export function assignError(error: unknown, refuse: (error: LimpetError) => void): void {
  if (!isOwnError(error) || refusal in error) return;
  let isRefused = false;
  const value = (): void => {
    if (!isRefused) refuse(error);
    isRefused = true;
  };
  Object.defineProperty(error, refusal, { value });
  guardProcess();
}

/** What `work` throws refuses this request alone when the app does not catch it. */
export function orRefuse<Result>(refuse: (error: LimpetError) => void, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    assignError(error, refuse);
    throw error;
  }
}

/** Refuses the request that an uncaught error belongs to. False: it is an error of the app's own, and nothing is done here. */
export function refuseUncaught(error: unknown): boolean {
  const refuse = findRefusal(error);
  refuse?.();
  return refuse !== null;
}

function findRefusal(error: unknown): (() => void) | null {
  let cause = error;
  for (let depth = 0; depth < causesMax && typeof cause === 'object' && cause !== null; depth++) {
    const refuse = (cause as Refusable)[refusal];
    if (refuse !== undefined) return refuse;
    cause = (cause as { readonly cause?: unknown }).cause;
  }
  return null;
}

/**
 * Node asks here whether anybody handles an uncaught error. A listener would answer for the app's own errors as well, and those end
 * the process, or reach the app's listeners, as without Limpet.
 */
function guardProcess(): void {
  if (isGuarding) return;
  isGuarding = true;
  const emit = process.emit;
  process.emit = function guarded(this: NodeJS.Process, event: string, ...args: unknown[]): boolean {
    switch (event) {
      case 'uncaughtExceptionMonitor':
        if (!process.hasUncaughtExceptionCaptureCallback() && findRefusal(args[0]) !== null) return true;
        break;
      case 'uncaughtException':
      case 'unhandledRejection':
        if (refuseUncaught(args[0])) return true;
    }
    return Reflect.apply(emit, this, [event, ...args]);
  } as typeof process.emit;
}
