import { write } from 'node:fs';

/** Above this backlog lines are dropped, and a later line reports how many. */
const waitingBytesMax = 8 * 1024 * 1024;
const pieceBytesMax = 64 * 1024;
/** The longest retry delay when a non-blocking pipe is full. The first is short, because a pipe holds only 64 KiB. */
const retryMsMax = 20;
/** Longest wait for a stalled reader at exit. */
const flushMs = 1000;

/**
 * Writes lines without blocking. `process.stdout` blocks on a terminal stopped by Ctrl-S or on an unread pipe, which would keep the
 * supervisor from monitoring its workers. Only one write runs at a time, so lines keep their order.
 */
export class LineWriter {
  /** Called before the first line after dropped ones, to write the message in the format of the log. */
  onDropped = (message: string): void => this.write(`${message}\n`);
  /** Written in front of each line. */
  prefix = '';
  readonly #fd: number;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #dropped = 0;
  #isWriting = false;
  #isGone = false;
  #onIdle: (() => void) | null = null;

  constructor(fd: number) {
    this.#fd = fd;
  }

  /** More lines should wait where they are, because they may be dropped here. */
  get isBehind(): boolean {
    return this.#waitingBytes > waitingBytesMax / 4;
  }

  /** `text` is one line, with its line break. This method makes the class a pino destination. */
  write(text: string): void {
    if (this.#isGone) return;
    const bytes = Buffer.from(this.prefix + text);
    if (this.#waitingBytes > 0 && this.#waitingBytes + bytes.length > waitingBytesMax) {
      this.#dropped += 1;
      return;
    }
    if (this.#dropped > 0) {
      const message = `${this.#dropped} lines were dropped`;
      this.#dropped = 0;
      this.onDropped(message);
    }
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#pump();
  }

  /** Resolves when everything has been written, or after a second. */
  flush(): Promise<void> {
    if (!this.#isWriting) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, flushMs);
      this.#onIdle = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  #pump(): void {
    if (this.#isWriting) return;
    const piece = this.#nextChunk();
    if (piece === null) {
      this.#onIdle?.();
      return;
    }
    this.#isWriting = true;
    this.#write(piece);
  }

  #write(piece: Buffer, retryMs = 1): void {
    write(this.#fd, piece, 0, piece.length, null, (error, written) => {
      if (error?.code === 'EAGAIN') {
        setTimeout(() => this.#write(piece, Math.min(retryMsMax, 2 * retryMs)), retryMs);
        return;
      }
      // If the reader is gone (EPIPE) or the terminal closed (EIO), the cluster continues without output. After any other error, such as a
      // full disk, only this chunk is lost.
      if (error?.code === 'EPIPE' || error?.code === 'EIO') this.#giveUp();
      else if (error === null && written < piece.length) return this.#write(piece.subarray(written));
      this.#isWriting = false;
      this.#pump();
    });
  }

  #giveUp(): void {
    this.#isGone = true;
    this.#waiting = [];
    this.#waitingBytes = 0;
  }

  #nextChunk(): Buffer | null {
    let bytes = 0;
    let count = 0;
    while (count < this.#waiting.length && (count === 0 || bytes < pieceBytesMax)) {
      bytes += this.#waiting[count]?.length ?? 0;
      count += 1;
    }
    if (count === 0) return null;
    this.#waitingBytes -= bytes;
    return Buffer.concat(this.#waiting.splice(0, count), bytes);
  }
}
