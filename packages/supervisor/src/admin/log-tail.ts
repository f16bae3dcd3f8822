import { open } from 'node:fs/promises';
import { stripVTControlCharacters } from 'node:util';

/** Only this much of the file's end is read, however long its lines are. */
const bytesMax = 256 * 1024;

/** The last `count` lines of a log file, without terminal escape sequences; none if the file does not exist. */
export async function readLogTail(path: string, count: number): Promise<readonly string[]> {
  const file = await open(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return null;
    throw error;
  });
  if (file === null) return [];
  try {
    const { size } = await file.stat();
    const start = Math.max(0, size - bytesMax);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(size - start), 0, size - start, start);
    const lines = `${start > 0 ? '…' : ''}${buffer.toString('utf8', 0, bytesRead)}`.split(/\r?\n/);
    if (lines.at(-1) === '') lines.pop();
    return lines.slice(-count).map(stripVTControlCharacters);
  } finally {
    await file.close();
  }
}
