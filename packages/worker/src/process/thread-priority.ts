import { readdirSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';

/** With 5, a helper thread gets about a third of the processor time of a competing event loop (sched(7)). */
export const helperNiceness = 5;

/**
 * Gives event loops priority over V8's helper threads. After a start or the first view change the compiler has half a second of work, which
 * would delay requests. On Linux niceness is per thread (setpriority(2)), and raising it needs no privilege.
 *
 * Call it before anything else starts a thread; later threads are not affected. Does nothing on other systems or if refused.
 */
export function lowerHelperPriority(): void {
  if (process.platform !== 'linux') return;
  try {
    const niceness = Math.min(19, getPriority() + helperNiceness);
    for (const thread of readdirSync('/proc/self/task').map(Number)) {
      if (thread !== process.pid) setPriority(thread, niceness);
    }
  } catch {
    // A failure affects only speed.
  }
}
