/**
 * Loaded before the app (`--import`). Threads inherit the flag and the environment, and none of them may take the node's socket. So only the
 * main thread reads the worker's identity, and removes it from the environment before the app starts.
 */
import { isMainThread } from 'node:worker_threads';
import { compileEagerly, enableCompileCache, loadBuiltins } from '@limpet/system/compile-cache';
import { consumeIdentity } from './control/identity.ts';
import { hideFlags, markMainModule, setWorkerFlags } from './process/node-settings.ts';

const run = isMainThread ? consumeIdentity(process.env) : null;
hideFlags(run?.flags);
if (run !== null) {
  loadBuiltins('async_hooks child_process cluster crypto dgram http inspector os perf_hooks timers/promises zlib');
  setWorkerFlags();
  // After the flags, because V8 accepts only code that was compiled with the same ones.
  enableCompileCache(run.compileCache);
  markMainModule();
  // Imported dynamically, so that the app's threads do not load the whole worker.
  const { startWorker } = await compileEagerly(() => import('./start.ts'));
  await startWorker(run);
  if (run.loadedFiles) (await import('./process/loaded-files.ts')).listLoadedFiles(run.loadedFiles);
  const service = process.env.LIMPET_SERVICE_NAME;
  if (service) (await import('./process/refused-files.ts')).reportRefusedFiles(service, process.cwd());
  if (service && run.runDir) (await import('./next/redirect-cache.ts')).redirectNextCache(run.runDir);
}
