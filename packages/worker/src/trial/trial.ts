/**
 * Loaded with `--require`, this turns a process into a trial: it runs a new version's start while the old version still serves, to find out
 * whether it fails. A trial changes nothing outside its scratch folder, except what SQLite or esbuild write to a path of the app's choice.
 * Where the app could not go on without doing so, the trial ends, and has found no fault.
 */
import { writeSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import { guardAddons, guardProcesses, guardSockets } from './guard-effects.ts';
import { guardFiles } from './guard-files.ts';

interface TrialSettings {
  readonly scratch: string;
  readonly timeoutMs: number;
  readonly waitReady: boolean;
}

/** The supervisor reads from this descriptor how far the app has come. */
const verdictFd = 3;
const kill = process.kill.bind(process);

/** `reached`: completes "the app has run until it …". The signal keeps the app's listeners for `exit` from running. */
function end(reached: string): never {
  try {
    writeSync(verdictFd, reached);
  } finally {
    kill(process.pid, 'SIGKILL');
  }
  throw new Error('broken invariant: a trial has survived SIGKILL');
}

const settings = process.env.LIMPET_TRIAL;
if (isMainThread && settings !== undefined) {
  const { scratch, timeoutMs, waitReady }: TrialSettings = JSON.parse(settings);
  delete process.env.LIMPET_TRIAL;
  // The supervisor ends a trial that takes too long, unless it has died itself.
  setTimeout(() => kill(process.pid, 'SIGKILL'), 2 * timeoutMs).unref();
  if (waitReady) process.send = () => true;
  guardAddons(scratch, end);
  guardFiles(scratch, end);
  guardSockets(end);
  guardProcesses(end);
  syncBuiltinESMExports();
}
