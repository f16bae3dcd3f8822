export default {
  // The packages are two folders up.
  outputFileTracingRoot: new URL('../..', import.meta.url).pathname,
};
