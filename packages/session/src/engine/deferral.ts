/**
 * Node's ways to run code a little later, as they were when this module was loaded. The fake timers of an app's tests replace them with ones
 * that wait for the test, and a request would then never end.
 */
export const { queueMicrotask, setImmediate } = globalThis;
export const { nextTick } = process;
