import { closeSync, openSync, writeSync } from 'node:fs';

/** Lines that wait are written together, as soon as there is so much of them. */
const batchCharacters = 32 * 1024;
/** … and after this long at the latest. */
const flushMs = 100;

/**
 * Lines for a file that several processes append to. Each write holds whole lines and goes to the file's end in one piece, so none
 * is torn by a neighbour's. Written at once and not in the background: what was flushed has left this process, however it ends.
 */
export class LineFile {
  readonly path: string;
  readonly #trouble: (error: unknown, lost: number) => void;
  #fd: number | null = null;
  #waiting = '';
  #count = 0;
  #timer: NodeJS.Timeout | null = null;

  /** `trouble`: told what could not be written, and how many lines that were. They are not kept: the disk may be full for days. */
  constructor(path: string, trouble: (error: unknown, lost: number) => void) {
    this.path = path;
    this.#trouble = trouble;
  }

  /** `line`: without its end. */
  write(line: string): void {
    this.#waiting += `${line}\n`;
    this.#count += 1;
    if (this.#waiting.length >= batchCharacters) this.flush();
    else this.#timer ??= setTimeout(() => this.flush(), flushMs).unref();
  }

  flush(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    if (this.#count === 0) return;
    const [bytes, count] = [Buffer.from(this.#waiting), this.#count];
    this.#waiting = '';
    this.#count = 0;
    try {
      this.#fd ??= openSync(this.path, 'a', 0o600);
      let written = 0;
      while (written < bytes.length) written += writeSync(this.#fd, bytes, written);
    } catch (error) {
      this.#trouble(error, count);
    }
  }

  /** Writes what waits, and leaves the file: the next line opens the one that has its name then. */
  close(): void {
    this.flush();
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }
}
