import { writeSync } from 'node:fs';

/**
 * Writes to a file of output at once. What the disk has no room for is lost: a process that ended for want of a log line would take
 * requests and sessions with it.
 */
export function writeLog(fd: number, text: string | Uint8Array): void {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text;
  try {
    for (let at = 0; at < bytes.length; ) at += writeSync(fd, bytes, at);
  } catch {
    // The next line may find room again.
  }
}
