import { setImmediate } from '../engine/deferral.ts';

/** Whoever makes store calls: a request, or all code outside of requests. */
export interface Caller {
  /** Resolves when its latest call has called back; null if none is pending. Never rejects. */
  last: Promise<void> | null;
  /** Its pending call on all sessions, which its later calls wait for. */
  barrier: Promise<unknown> | null;
}

export type Pending<Value> = Value | Promise<Value>;

/** Continues synchronously where it can. The session log needs no promise, and with AsyncLocalStorage each one is expensive. */
export const andThen = <Value, Result>(
  value: Pending<Value>,
  next: (value: Value) => Pending<Result>,
): Pending<Result> => (value instanceof Promise ? value.then(next) : next(value));

/** Gets the error or the result of a call. */
export type StoreCallback<Result = unknown> = (error: unknown, result?: Result) => void;

/** Runs `call`, and passes its result to `done` after the caller's earlier results; synchronously if nothing is pending. */
export function finishInOrder<Result>(
  caller: Caller,
  call: () => Pending<Result>,
  done: (error: unknown, result: Result | undefined, isLate: boolean) => void,
): void {
  let [error, result]: [unknown, Pending<Result> | undefined] = [null, undefined];
  try {
    result = call();
  } catch (thrown) {
    error = thrown;
  }
  if (!(result instanceof Promise) && caller.last === null) {
    done(error, result, false);
    return;
  }
  const settled = Promise.allSettled([result, caller.last]);
  const last = new Promise<void>((resolve) => {
    // An immediate keeps an exception in the app's callback from becoming a promise rejection.
    void settled.then(([own]) =>
      setImmediate(() => {
        if (caller.last === last) caller.last = null;
        resolve();
        if (own.status === 'fulfilled') done(error, own.value, true);
        else done(own.reason, undefined, true);
      }),
    );
  });
  caller.last = last;
}
