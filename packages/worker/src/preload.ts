/**
 * Loaded before the app (`--import`). Forked children inherit the flag and worker threads the environment, and neither may take the node's
 * socket. So only the main thread reads the worker's identity, and removes it from the environment before the app starts.
 */
import { isMainThread } from 'node:worker_threads';
import { takeIdentity } from './control/identity.ts';
import { setWorkerFlags } from './process/v8-flags.ts';

const run = isMainThread ? takeIdentity(process.env) : null;
if (run !== null) {
  setWorkerFlags();
  // Imported dynamically, so that the app's forked children do not load the whole worker.
  await (await import('./start.ts')).startWorker(run);
}
