import { closeSync, fstatSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from '@limpet/core';
import { LineReader } from './line-reader.ts';
import { readOutputTimes } from './output-times.ts';
import { findRunDirectory, runDirectoryAt } from './run-directory.ts';

/** The last lines of a file are looked for from its end, in pieces of this size. */
const chunkBytes = 1024 * 1024;
const lineEnd = 0x0a;

/** The names of the logs in a run directory: `n1`, `b1`, `access`, … Throws LIMPET_OTHER_USER if this user may not read it. */
export function listLogs(runDir: string): readonly string[] {
  const { logs } = findRunDirectory(runDir);
  try {
    const names = readdirSync(logs).flatMap((name) => /^(\w+)\.log$/.exec(name)?.[1] ?? []);
    return names.sort(new Intl.Collator('en', { numeric: true }).compare);
  } catch {
    return [];
  }
}

/** One output file, read from outside the cluster. */
export class OutputLogReader {
  readonly #path: string;
  readonly #onLine: (line: string) => void;
  #fd: number;
  #reader: LineReader;
  #writtenAt = 0;

  /** Emits the last `lines` lines at once. `at` is the time by which a line was written, in milliseconds since the epoch. */
  constructor(runDir: string, name: string, lines: number, onLine: (line: string, at: number) => void) {
    this.#path = join(runDirectoryAt(runDir).logs, `${name}.log`);
    this.#onLine = (line) => onLine(line, this.#writtenAt);
    this.#fd = openSync(this.#path, 'r');
    this.#reader = new LineReader(this.#fd, startOfLast(this.#fd, lines), this.#onLine);
    const times = readOutputTimes(this.#path);
    // An index that is longer than the file is from before a rotation.
    if ((times.at(-1)?.size ?? 0) <= fstatSync(this.#fd).size) {
      for (const time of times)
        if (time.size > this.#reader.position) this.#read(time.size - this.#reader.position, time.mtimeMs);
    }
    this.readNew();
  }

  /** Emits new lines, also across a rotation. */
  readNew(): void {
    if (fstatSync(this.#fd).size < this.#reader.position) this.#readRotated();
    this.#read();
    const now = statSync(this.#path, { throwIfNoEntry: false });
    if (now === undefined || now.ino === fstatSync(this.#fd).ino) return;
    this.close();
    this.#fd = openSync(this.#path, 'r');
    this.#reader = new LineReader(this.#fd, 0, this.#onLine);
    this.#read();
  }

  /** The file was emptied. The lines that it got since the last read are at the end of its copy. */
  #readRotated(): void {
    const copy = attempt(() => openSync(`${this.#path}.1`, 'r'), null);
    if (copy === null) return;
    this.#reader.readRestFrom(copy);
    closeSync(copy);
  }

  #read(bytes = Number.MAX_SAFE_INTEGER, writtenAt = fstatSync(this.#fd).mtimeMs): void {
    this.#writtenAt = writtenAt;
    this.#reader.read(bytes);
  }

  close(): void {
    this.#reader.finish();
    closeSync(this.#fd);
  }
}

function startOfLast(fd: number, lines: number): number {
  const { size } = fstatSync(fd);
  if (lines === 0) return size;
  const chunk = Buffer.alloc(Math.min(size, chunkBytes));
  let left = lines;
  // The last character ends the last line.
  for (let end = size - 1; end > 0; end -= chunk.length) {
    const start = Math.max(0, end - chunk.length);
    const read = chunk.subarray(0, readSync(fd, chunk, 0, end - start, start));
    for (let at = read.lastIndexOf(lineEnd); at >= 0; at = at === 0 ? -1 : read.lastIndexOf(lineEnd, at - 1)) {
      left -= 1;
      if (left === 0) return start + at + 1;
    }
  }
  return 0;
}
