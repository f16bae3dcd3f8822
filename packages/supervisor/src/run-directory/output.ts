import { closeSync, copyFile, existsSync, fstatSync, ftruncateSync, openSync } from 'node:fs';
import { every, writeLog } from '@limpet/transport';
import { LineReader } from './line-reader.ts';
import { OutputTimeIndex } from './output-times.ts';

/** How often the files are polled. Watching by events is not reliable on every file system. */
const pollMs = 100;
/** Read from one file in one turn; the rest comes in the next. */
const readBytesMax = 256 * 1024;
/** A file above this is copied to `<name>.1` and truncated. */
const fileBytesMax = 64 * 1024 * 1024;

/** The output file of one node or balancer. Its processes write it, and the supervisor tails it. */
export class OutputFile {
  fd: number;
  readonly path: string;
  readonly #onLine: (line: string) => void;
  #lines: LineReader;
  /** Deleted files that processes still write to. Their new lines are copied to the current file. */
  #deleted: readonly { readonly fd: number; readonly lines: LineReader }[] = [];
  readonly #bytesMax: number;
  readonly #times: OutputTimeIndex;
  #turning = false;
  #isClosed = false;

  /** Appends to `path` and gives every line written from now on. */
  constructor(path: string, onLine: (line: string) => void, bytesMax: number = fileBytesMax) {
    this.path = path;
    this.#onLine = onLine;
    this.#bytesMax = bytesMax;
    this.fd = openSync(path, 'a+', 0o600);
    this.#lines = new LineReader(this.fd, fstatSync(this.fd).size, onLine);
    this.#times = new OutputTimeIndex(path);
    this.#noteTime();
  }

  #noteTime(): void {
    this.#times.note(fstatSync(this.fd));
  }

  /** Recreates the file if it was deleted. */
  renew(): void {
    if (existsSync(this.path)) return;
    const former = { fd: this.fd, lines: new LineReader(this.fd, this.#lines.position, (line) => this.#append(line)) };
    this.#lines.finish();
    this.fd = openSync(this.path, 'a+', 0o600);
    this.#lines = new LineReader(this.fd, 0, this.#onLine);
    this.#deleted = [...this.#deleted, former];
    this.#noteTime();
  }

  #append(line: string): void {
    writeLog(this.fd, `${line}\n`);
  }

  /** Emits new lines, reading at most `readBytesMax`. */
  follow(): void {
    for (const { fd, lines } of this.#deleted) {
      lines.read(readBytesMax);
      if (lines.position < this.#bytesMax) continue;
      // A deleted file uses disk space until its writer ends, so it is truncated.
      lines.read(Number.MAX_SAFE_INTEGER);
      ftruncateSync(fd, 0);
      lines.position = 0;
    }
    const { position } = this.#lines;
    this.#lines.read(readBytesMax);
    if (this.#lines.position !== position) this.#noteTime();
    if (this.#lines.position >= this.#bytesMax) this.#turn();
  }

  /** Call when the writer has died: emits the rest, including an unfinished last line. */
  finish(): void {
    for (const { fd, lines } of this.#deleted) {
      lines.read(Number.MAX_SAFE_INTEGER);
      lines.finish();
      closeSync(fd);
    }
    this.#deleted = [];
    this.#noteTime();
    this.#lines.read(this.#bytesMax);
    this.#lines.finish();
  }

  close(): void {
    this.#isClosed = true;
    for (const { fd } of [this, ...this.#deleted]) closeSync(fd);
  }

  /** Rotates by copy and truncate, because the writers keep the file open. They append, so they continue at its start. */
  #turn(): void {
    if (this.#turning) return;
    this.#turning = true;
    copyFile(this.path, `${this.path}.1`, () => {
      this.#turning = false;
      // The descriptor may be another file's by now.
      if (this.#isClosed) return;
      try {
        this.#lines.read(Number.MAX_SAFE_INTEGER);
        ftruncateSync(this.fd, 0);
        this.#lines.position = 0;
        this.#noteTime();
      } catch {
        // The disk is not writable, so the file keeps its size.
      }
    });
  }
}

/** Follows a set of files with one timer. */
export class OutputFollower {
  readonly #files = new Set<OutputFile>();
  readonly #stopLooks = every(pollMs, () => {
    for (const file of this.#files) file.follow();
  });

  add(file: OutputFile): void {
    this.#files.add(file);
  }

  /** Emits the remaining lines and closes the file. */
  remove(file: OutputFile): void {
    if (!this.#files.delete(file)) return;
    file.finish();
    file.close();
  }

  renew(): void {
    for (const file of this.#files) file.renew();
  }

  close(): void {
    this.#stopLooks();
    for (const file of this.#files) this.remove(file);
  }
}
