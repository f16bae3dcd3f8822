import { Module } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

/** Removes what shows an app that it was not started by a plain `node app.js`. */

const flagsKey = 'limpet.flags';

/**
 * Apps pass `execArgv` to threads, which refuse V8's flags, and to children, which would compete for the debugger's port. A thread starts
 * with the original list, so it gets the flags from its parent.
 */
export function hideFlags(flags = (getEnvironmentData(flagsKey) ?? []) as readonly string[]): void {
  setEnvironmentData(flagsKey, flags);
  for (const flag of flags) {
    const at = process.execArgv.lastIndexOf(flag);
    if (at >= 0) process.execArgv.splice(at, 1);
  }
}

/** After `--import`, Node gives a CommonJS entry neither the id `.` nor the parent null, by which older apps decide whether to listen. */
export function markMainModule(): void {
  const prototype = Module.prototype as Module & { load(file: string): void };
  const { load } = prototype;
  prototype.load = function loadMain(file) {
    if (this === process.mainModule) {
      Object.assign(this, { id: '.', parent: null });
      if (prototype.load === loadMain) prototype.load = load;
    }
    load.call(this, file);
  };
}

/** A helper thread frees finished compilations so late that malloc keeps their memory for good (packages/worker/DESIGN.md). */
export function setWorkerFlags(): void {
  setFlagsFromString('--no-maglev-destroy-on-background');
}
