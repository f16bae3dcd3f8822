/**
 * Node's ways to run code a little later, as they were when this module was loaded. The fake timers of an app's tests replace them with ones
 * that wait for the test, and a request would then never end.
 */
export const queueMicrotask = asLoaded(() => globalThis.queueMicrotask);
export const setImmediate = asLoaded(() => globalThis.setImmediate);
export const nextTick = asLoaded(() => process.nextTick);

/** If fake timers are on already, the function has their `clock`. It is then looked up at each call, so that a test can turn them off. */
function asLoaded<Defer extends (...args: never[]) => unknown>(lookUp: () => Defer): Defer {
  const loaded = lookUp();
  return 'clock' in loaded ? (((...args) => lookUp()(...args)) as Defer) : loaded;
}
