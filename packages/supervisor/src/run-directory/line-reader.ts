import { fstatSync, readSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';

/** Longer lines are truncated and marked, because a line is buffered until it ends. */
export const lineCharactersMax = 2 * 1024 * 1024;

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
  /** Offset of the next byte to read. */
  position: number;

  constructor(fd: number, position: number, onLine: (line: string) => void) {
    this.#fd = fd;
    this.position = position;
    this.#onLine = onLine;
  }

  /** Emits the lines written since the last call, reading at most `bytesMax`. */
  read(bytesMax: number): void {
    const { size } = fstatSync(this.#fd);
    // The file was truncated.
    if (size < this.position) this.position = 0;
    this.#readFrom(this.#fd, Math.min(size - this.position, bytesMax));
  }

  /**
   * After a truncation: emits what a copy of the former file has beyond the position, at most `bytesMax`. Returns whether that was all, and
   * then goes on at the start of the file.
   */
  readRestFrom(copy: number, bytesMax = Number.MAX_SAFE_INTEGER): boolean {
    const rest = fstatSync(copy).size - this.position;
    this.#readFrom(copy, Math.min(rest, bytesMax));
    if (rest <= bytesMax) this.position = 0;
    return rest <= bytesMax;
  }

  #readFrom(fd: number, bytes: number): void {
    let left = bytes;
    while (left > 0) {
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
    if (characters > lineCharactersMax) this.#onLine(markCut(line, characters));
    else this.#onLine(line.endsWith('\r') ? line.slice(0, -1) : line);
  }
}

/** A truncated JSON line must stay valid JSON for log parsers. */
function markCut(text: string, characters: number): string {
  if (text.startsWith('{')) return JSON.stringify({ cut: true, characters, text });
  return `${text} … (cut: the line has ${characters} characters)`;
}
