import { fstatSync, readSync } from 'node:fs';
import { StringDecoder } from 'node:string_decoder';

/** A longer line is cut, and says so: it has to be kept in memory until it ends. */
export const lineCharactersMax = 2 * 1024 * 1024;

/** Gives the lines of a file that others append to. */
export class LineReader {
  readonly #fd: number;
  readonly #onLine: (line: string) => void;
  readonly #buffer = Buffer.allocUnsafe(16 * 1024);
  #decoder = new StringDecoder('utf8');
  /** Of a line that has not ended yet, up to the bound. */
  #pieces: string[] = [];
  /** Of the whole line so far. */
  #characters = 0;
  /** Of the next byte to be read. */
  position: number;

  constructor(fd: number, position: number, onLine: (line: string) => void) {
    this.#fd = fd;
    this.position = position;
    this.#onLine = onLine;
  }

  /** Gives what has been written since the last time, up to a bound. */
  read(bytesMax: number): void {
    const { size } = fstatSync(this.#fd);
    // Emptied meanwhile.
    if (size < this.position) this.position = 0;
    let left = Math.min(size - this.position, bytesMax);
    while (left > 0) {
      const count = readSync(this.#fd, this.#buffer, 0, Math.min(left, this.#buffer.length), this.position);
      if (count === 0) return;
      this.position += count;
      left -= count;
      this.#split(this.#decoder.write(this.#buffer.subarray(0, count)));
    }
  }

  /** Gives an unfinished last line. */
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
    if (text !== '' && room > 0) this.#pieces.push(text.slice(0, room));
    this.#characters += text.length;
  }

  #end(): void {
    const characters = this.#characters;
    const line = this.#pieces.join('');
    this.#pieces = [];
    this.#characters = 0;
    if (characters > lineCharactersMax) this.#onLine(markCut(line, characters));
    else this.#onLine(line.endsWith('\r') ? line.slice(0, -1) : line);
  }
}

/** A line of JSON stays one: programs read it. */
function markCut(text: string, characters: number): string {
  if (text.startsWith('{')) return JSON.stringify({ cut: true, characters, text });
  return `${text} … (cut: the line has ${characters} characters)`;
}
