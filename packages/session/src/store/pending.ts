export type Pending<Value> = Value | Promise<Value>;

/** Continues synchronously where it can. The session log needs no promise, and with AsyncLocalStorage each one is expensive. */
export const andThen = <Value, Result>(
  value: Pending<Value>,
  next: (value: Value) => Pending<Result>,
): Pending<Result> => (value instanceof Promise ? value.then(next) : next(value));

/** Gets the error or the result of a call. */
export type StoreCallback<Result = unknown> = (error: unknown, result?: Result) => void;
