import { opendirSync } from 'node:fs';
import { availableParallelism, getPriority, setPriority } from 'node:os';
import { platform } from './platform.ts';

/** With 5, a helper thread gets about a third of the processor time of a competing event loop (sched(7)). */
export const helperNiceness = 5;

/** Node's default for `--v8-pool-size`. */
const poolSizeDefault = 4;

/**
 * Gives event loops priority over V8's helper threads. After a start or the first view change the compiler has half a second of work, which
 * would delay requests. On Linux niceness is per thread (setpriority(2)), and raising it needs no privilege.
 *
 * libuv's threads hash, compress and read files for the app, and keep their priority. Node starts
 * V8's threads before all others: one for delayed tasks, and then the pool. `hiddenFlags`: Node's flags that `process.execArgv` no longer shows.
 * Does nothing on other systems or if refused.
 */
export function lowerHelperPriority(hiddenFlags: readonly string[] = []): void {
  if (!platform.hasThreadPriorities) return;
  try {
    const niceness = Math.min(19, getPriority() + helperNiceness);
    const poolSize = readPoolSize([process.env.NODE_OPTIONS, ...hiddenFlags, ...process.execArgv].join(' '));
    const others = listThreads().filter((thread) => thread !== process.pid);
    for (const thread of others.slice(0, 1 + poolSize)) setPriority(thread, niceness);
  } catch {
    // A failure affects only speed.
  }
}

/** As in Node, the last flag counts, and 0 leaves one processor to the event loop. */
function readPoolSize(flags: string): number {
  const size = Number([...flags.matchAll(/--v8[-_]pool[-_]size[= ](\d+)/g)].at(-1)?.[1] ?? poolSizeDefault);
  return size > 0 ? size : Math.max(1, availableParallelism() - 1);
}

/** The ids of this process's threads, in the order of their start. `readdirSync` would sort them, and ids wrap around. */
function listThreads(): readonly number[] {
  const folder = opendirSync('/proc/self/task');
  const threads: number[] = [];
  for (let entry = folder.readSync(); entry !== null; entry = folder.readSync()) threads.push(Number(entry.name));
  folder.closeSync();
  return threads;
}
