// Measures how long this process's event loop stands still between two timers of a millisecond. Linux only.
import { openSync, readSync } from 'node:fs';

/** Starts measuring. Returns a function that gives the longest pause since its last call: by the clock, and on a processor. */
export function watchPauses() {
  const [schedstat, line] = [openSync('/proc/thread-self/schedstat', 'r'), Buffer.alloc(64)];
  // Of the event loop's thread alone, exact to one tick of the scheduler.
  const cpuMs = () => Number.parseInt(line.toString('latin1', 0, readSync(schedstat, line, 0, 64, 0)), 10) / 1e6;
  let longest = { wallMs: 0, busyMs: 0 };
  let last = { wallMs: performance.now(), cpuMs: cpuMs() };
  const tick = () => {
    const now = { wallMs: performance.now(), cpuMs: cpuMs() };
    const wallMs = now.wallMs - last.wallMs;
    longest.wallMs = Math.max(longest.wallMs, wallMs);
    // Without the time in which other threads had the processor.
    longest.busyMs = Math.max(longest.busyMs, Math.min(wallMs, now.cpuMs - last.cpuMs));
    last = now;
  };
  setInterval(tick, 1).unref();
  return () => {
    tick();
    const found = longest;
    longest = { wallMs: 0, busyMs: 0 };
    return found;
  };
}
