import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from '@limpet/core';
import { namesIn } from '../base/files.ts';
import { findLastLines, LineReader, lineEnd } from './line-reader.ts';
import { type OutputTime, readOutputTimes } from './output-times.ts';
import { findRunDirectory, runDirectoryAt } from './run-directory.ts';

/** The names of the logs in a run directory: `n1`, `b1`, `access`, … Throws LIMPET_OTHER_USER if this user may not read it. */
export function listLogs(runDir: string): readonly string[] {
  const { logs } = findRunDirectory(runDir);
  const names = namesIn(logs).flatMap((name) => /^([\w-]+)\.log$/.exec(name)?.[1] ?? []);
  return names.sort(new Intl.Collator('en', { numeric: true }).compare);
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
    const { start, missing } = findLastLines(this.#fd, lines);
    this.#reader = new LineReader(this.#fd, start, this.#onLine);
    if (missing > 0) this.#withRotated((copy) => this.#readEndOf(copy, missing));
    for (const { size, mtimeMs } of timesOf(this.#path, this.#fd))
      if (size > this.#reader.position) this.#read(size - this.#reader.position, mtimeMs);
    this.readNew();
  }

  /** Emits the last lines of the rotated file. */
  #readEndOf(copy: number, lines: number): void {
    const { size, mtimeMs } = fstatSync(copy);
    const last = Buffer.of(lineEnd);
    readSync(copy, last, 0, 1, Math.max(0, size - 1));
    // A line that goes on in the present file has been counted there.
    const isSplit = last[0] !== lineEnd && fstatSync(this.#fd).size > 0;
    this.#reader.position = findLastLines(copy, lines + Number(isSplit)).start;
    for (const time of [...timesOf(`${this.#path}.1`, copy), { size, mtimeMs }]) {
      this.#writtenAt = time.mtimeMs;
      if (time.size >= this.#reader.position && this.#reader.readRestFrom(copy, time.size - this.#reader.position))
        return;
    }
  }

  /** Emits new lines, also across a rotation. */
  readNew(): void {
    // The file was emptied. The lines that it got since the last read are at the end of its copy.
    if (fstatSync(this.#fd).size < this.#reader.position) this.#withRotated((copy) => this.#reader.readRestFrom(copy));
    this.#read();
    const now = statSync(this.#path, { throwIfNoEntry: false });
    if (now === undefined || now.ino === fstatSync(this.#fd).ino) return;
    this.close();
    this.#fd = openSync(this.#path, 'r');
    this.#reader = new LineReader(this.#fd, 0, this.#onLine);
    this.#read();
  }

  #withRotated(read: (copy: number) => unknown): void {
    const copy = attempt(() => openSync(`${this.#path}.1`, 'r'), null);
    if (copy === null) return;
    read(copy);
    closeSync(copy);
  }

  #read(bytes = Number.MAX_SAFE_INTEGER, writtenAt = fstatSync(this.#fd).mtimeMs): void {
    if (fstatSync(this.#fd).size > 0) this.#writtenAt = writtenAt;
    this.#reader.read(bytes);
  }

  close(): void {
    this.#reader.finish();
    closeSync(this.#fd);
  }
}

/** An index that is longer than its file is that of another one. */
function timesOf(path: string, fd: number): readonly OutputTime[] {
  const times = readOutputTimes(path);
  return (times.at(-1)?.size ?? 0) <= fstatSync(fd).size ? times : [];
}
