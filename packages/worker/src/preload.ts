/**
 * Loaded before the app (`--import`). Forked children inherit the flag and worker threads the environment, and neither may take the node's
 * socket. So only the main thread reads the worker's identity, and removes it from the environment before the app starts.
 */
import { setFlagsFromString } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import { takeIdentity } from './control/identity.ts';

const run = isMainThread ? takeIdentity(process.env) : null;
if (run !== null) {
  // As in a balancer: a request's objects are short-lived and belong in the young generation, and buffers are freed without a helper thread
  // (docs/design/performance.md).
  setFlagsFromString('--no-allocation-site-pretenuring');
  setFlagsFromString('--no-concurrent-array-buffer-sweeping');
  // Imported dynamically, so that the app's forked children do not load the whole worker.
  await (await import('./start.ts')).startWorker(run);
}
