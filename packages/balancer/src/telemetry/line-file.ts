import { closeSync, openSync, writeSync } from 'node:fs';

/** Buffered lines are flushed at this size. */
const batchCharacters = 32 * 1024;
/** Buffered lines are flushed after this time at the latest. */
const flushMs = 100;

/**
 * Appends to a file that several processes share. Each write contains whole lines, so lines do not interleave. Writes are synchronous, so
 * flushed lines survive a crash of this process.
 */
export class LineFile {
  readonly path: string;
  readonly #trouble: (error: unknown, lost: number) => void;
  #fd: number | null = null;
  #waiting = '';
  #count = 0;
  #timer: NodeJS.Timeout | null = null;

  /** `trouble` gets a write error and the number of lost lines. They are not kept, because the disk may be full for days. */
  constructor(path: string, trouble: (error: unknown, lost: number) => void) {
    this.path = path;
    this.#trouble = trouble;
  }

  /** `line` has no newline. */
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

  /** Flushes and closes the file. The next line reopens it by name. */
  close(): void {
    this.flush();
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }
}
