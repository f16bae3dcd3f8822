/**
 * Loaded with `--require`, this turns a process into a trial: it compiles or starts a new version while the old version still serves, to
 * find out whether that fails. A trial changes nothing but its scratch folder and the caches of loaders. Where the app could not go on
 * without doing so, the trial ends, and has found no fault.
 */
import Module, { syncBuiltinESMExports } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import type { TrialSettings } from '@limpet/core';
import { killTrial } from './end-trial.ts';
import { guardAddons, guardDatabases, guardProcesses, guardSockets } from './guard-effects.ts';
import { guardFiles } from './guard-files.ts';

/** The command of ts-node registers its loader, and then has Node run the app as the main module. */
const loaderCommandPattern = /\/ts-node(?:-[\w-]+|\/dist\/[\w-]+\.js)?$/;

/** Has Node run `file` in place of the app, after the app's preloads. */
function replaceMain(file: string): void {
  const { runMain } = Module;
  Module.runMain = (main = process.argv[1] ?? '') => runMain(loaderCommandPattern.test(main) ? main : file);
}

const settings = process.env.LIMPET_TRIAL;
if (isMainThread && settings !== undefined) {
  const { scratch, timeoutMs, waitReady, main }: TrialSettings = JSON.parse(settings);
  delete process.env.LIMPET_TRIAL;
  // The supervisor ends a trial that takes too long, unless it has died itself.
  setTimeout(killTrial, 2 * timeoutMs).unref();
  if (waitReady) process.send = () => true;
  if (main !== undefined) replaceMain(main);
  guardAddons();
  guardDatabases();
  guardFiles(scratch);
  guardSockets();
  guardProcesses();
  syncBuiltinESMExports();
}
