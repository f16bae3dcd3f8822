import { readdirSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';

/** How much less they get than a loop when both want the processor: 5 is about a third (sched(7)). */
export const helperNiceness = 5;

/**
 * Lets the loops go before V8's helper threads: a process that has just started, or comes to its first view change, has
 * half a second of work for its compiler, and a request is shorter than that. On Linux the niceness is a thread's own
 * (setpriority(2)), and more of it needs no privilege. To be called before anything else has started a thread; all that
 * come later are as before. Elsewhere, and where it is refused, nothing changes.
 */
export function lowerHelperPriority(): void {
  if (process.platform !== 'linux') return;
  try {
    const niceness = Math.min(19, getPriority() + helperNiceness);
    for (const thread of readdirSync('/proc/self/task').map(Number)) {
      if (thread !== process.pid) setPriority(thread, niceness);
    }
  } catch {
    // Only speed is at stake.
  }
}
