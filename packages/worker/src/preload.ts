/**
 * Imported in front of the app (`--import`). Forked children inherit the flag, and worker threads the environment: both
 * would take the node's socket if they went on. The supervisor's own mark is in the environment of one process only, and
 * gone before the app's first line.
 */
import { setFlagsFromString } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import { takeIdentity } from './control/identity.ts';

const run = isMainThread ? takeIdentity(process.env) : null;
if (run !== null) {
  // As in a balancer: what is made for a request dies with it, and is to be made among the young objects (decision 0122), and
  // buffers are freed without a helper thread (0127).
  setFlagsFromString('--no-allocation-site-pretenuring');
  setFlagsFromString('--no-concurrent-array-buffer-sweeping');
  // Loaded only here: a forked child of the app pays for this file alone.
  await (await import('./start.ts')).startWorker(run);
}
