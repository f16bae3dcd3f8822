import { fstatSync, readSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';

/** Longer lines are truncated and marked, because a line is buffered until it ends. */
export const lineCharactersMax = 2 * 1024 * 1024;

export const lineEnd = 0x0a;
/** The last lines of a file are looked for from its end, in pieces of this size. */
const chunkBytes = 1024 * 1024;
/** The most that is emitted in one turn of the event loop, during which the supervisor replaces no node and answers no command. */
export const turnLinesMax = 100_000;
const turnBytesMax = 64 * 1024 * 1024;

/** Gives the lines of a file that others append to. */
export class LineReader {
  readonly #fd: number;
  readonly #onLine: (line: string) => void;
  readonly #buffer = Buffer.allocUnsafe(16 * 1024);
  #decoder = new StringDecoder('utf8');
  /** The unfinished line, up to `lineCharactersMax`. */
  #chunks: string[] = [];
  /** Length of the unfinished line before truncation. */
  #characters = 0;
  /** The lines that it has emitted. */
  #count = 0;
  /** Offset of the next byte to read. */
  position: number;

  constructor(fd: number, position: number, onLine: (line: string) => void) {
    this.#fd = fd;
    this.position = position;
    this.#onLine = onLine;
  }

  /** Emits the lines written since the last call, reading at most `bytesMax`, and no further buffer after `linesMax`. */
  read(bytesMax: number, linesMax?: number): void {
    const { size } = fstatSync(this.#fd);
    // The file was truncated.
    if (size < this.position) this.position = 0;
    this.#readFrom(this.#fd, Math.min(size - this.position, bytesMax), linesMax);
  }

  /**
   * After a truncation: emits what a copy of the former file has beyond the position, with the limits of `read`. Returns whether that was all, and
   * then goes on at the start of the file.
   */
  readRestFrom(copy: number, bytesMax = Number.MAX_SAFE_INTEGER, linesMax?: number): boolean {
    const { size } = fstatSync(copy);
    this.#readFrom(copy, Math.min(size - this.position, bytesMax), linesMax);
    if (this.position < size) return false;
    this.position = 0;
    return true;
  }

  /** Whether the unread lines can be emitted in one turn. `fd` may be a copy of the former file. */
  fitsOneTurn(fd = this.#fd): boolean {
    return this.#findNewest(fd, fstatSync(fd).size) === this.position;
  }

  /** Emits the unread lines at once. If they are too many for one turn, it drops the oldest. `fd` may be a copy of the former file. */
  catchUp(fd = this.#fd): void {
    const { size } = fstatSync(fd);
    if (fd === this.#fd && size < this.position) this.position = 0;
    this.dropUntil(this.#findNewest(fd, size));
    this.#readFrom(fd, size - this.position);
  }

  #findNewest(fd: number, size: number): number {
    return findLastLines(fd, turnLinesMax, Math.max(this.position, size - turnBytesMax), size).start;
  }

  /** Goes on at a later position, and emits a line that says so. */
  dropUntil(position: number): void {
    if (position <= this.position) return;
    this.finish();
    this.#onLine(describeDropped(position - this.position, 'read'));
    this.position = position;
  }

  #readFrom(fd: number, bytes: number, linesMax = Number.POSITIVE_INFINITY): void {
    let left = bytes;
    const untilCount = this.#count + linesMax;
    while (left > 0 && this.#count < untilCount) {
      const count = readSync(fd, this.#buffer, 0, Math.min(left, this.#buffer.length), this.position);
      if (count === 0) return;
      this.position += count;
      left -= count;
      this.#split(this.#decoder.write(this.#buffer.subarray(0, count)));
    }
  }

  /** Emits an unfinished last line. */
  finish(): void {
    this.#add(this.#decoder.end());
    this.#decoder = new StringDecoder('utf8');
    if (this.#characters > 0) this.#end();
  }

  #split(text: string): void {
    let start = 0;
    for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', start)) {
      this.#add(text.slice(start, end));
      this.#end();
      start = end + 1;
    }
    this.#add(text.slice(start));
  }

  #add(text: string): void {
    const room = lineCharactersMax - this.#characters;
    if (text !== '' && room > 0) this.#chunks.push(text.slice(0, room));
    this.#characters += text.length;
  }

  #end(): void {
    const characters = this.#characters;
    const line = this.#chunks.join('');
    this.#chunks = [];
    this.#characters = 0;
    this.#count += 1;
    if (characters > lineCharactersMax) this.#onLine(markCut(line, characters));
    else this.#onLine(line.endsWith('\r') ? line.slice(0, -1) : line);
  }
}

export const describeDropped = (bytes: number, step: 'read' | 'rotated'): string =>
  `limpet: ${Math.ceil(bytes / 1024 ** 2)} MiB of lines were dropped, because the app prints faster than its output is ${step}`;

/** Where the last `lines` lines between `from` and `size` begin, and how many of them are lacking. */
export function findLastLines(
  fd: number,
  lines: number,
  from = 0,
  size = fstatSync(fd).size,
): { readonly start: number; readonly missing: number } {
  if (lines === 0 || size <= from) return { start: Math.max(from, size), missing: lines };
  const chunk = Buffer.alloc(Math.min(size - from, chunkBytes));
  let left = lines;
  // The last character ends the last line.
  for (let end = size - 1; end > from; end -= chunk.length) {
    const start = Math.max(from, end - chunk.length);
    const read = chunk.subarray(0, readSync(fd, chunk, 0, end - start, start));
    for (let at = read.lastIndexOf(lineEnd); at >= 0; at = at === 0 ? -1 : read.lastIndexOf(lineEnd, at - 1)) {
      left -= 1;
      if (left === 0) return { start: start + at + 1, missing: 0 };
    }
  }
  return { start: from, missing: left - 1 };
}

/** A truncated JSON line must stay valid JSON for log parsers. */
function markCut(text: string, characters: number): string {
  if (text.startsWith('{')) return JSON.stringify({ cut: true, characters, text });
  return `${text} … (truncated: the line has ${characters} characters)`;
}
