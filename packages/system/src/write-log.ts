import { writeSync } from 'node:fs';

/** Writes log output synchronously, and drops it if the disk is full: a crash over a log line would fail the running requests. */
export function writeLog(fd: number, text: string | Uint8Array): void {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text;
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(fd, bytes, at);
  } catch {
    // The next line may find room again.
  }
}
