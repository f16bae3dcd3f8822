import { readFileSync } from 'node:fs';

let known: number | null = null;

/** Whether an error says that this process, or the machine, has as many files open as it may. */
export const isOutOfFiles = (code: string | undefined): boolean => code === 'EMFILE' || code === 'ENFILE';

/**
 * How many file descriptors this process may have open (`ulimit -n`; Node raises it to the hard limit when it starts). Infinite where
 * the system does not tell: it has no /proc. Read once: later there may be no descriptor left to read it with.
 */
export function readOpenFilesMax(): number {
  known ??= parseOpenFilesMax(readLimits());
  return known;
}

/** `limits`: the text of /proc/self/limits. */
export function parseOpenFilesMax(limits: string): number {
  const soft = /^Max open files +(\d+)/m.exec(limits)?.[1];
  return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
}

function readLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'latin1');
  } catch {
    return '';
  }
}
