import { ByteRange, type ByteSource, spells } from '../bytes/byte-range.ts';
import { expectedNameAt, type FieldName, fieldNameAt, startOfHead } from './field-names.ts';

/** Results of a scan that are no position: the bytes end too early, or are not of the fast lane's grammar. */
export const incomplete = -1;
export const unusual = -2;

/** Classes of characters, as bits. */
const inName = 1;
export const inValue = 2;
export const inTarget = 4;

const classes = Uint8Array.from({ length: 256 }, (_, code) => {
  const is = (pattern: RegExp, bit: number): number => (pattern.test(String.fromCharCode(code)) ? bit : 0);
  return is(/[!#$%&'*+.^_`|~0-9A-Za-z-]/, inName) | is(/[\t -~]/, inValue) | is(/[!"$-~]/, inTarget);
});

const tab = 0x09;
const cr = 0x0d;
const lf = 0x0a;
const space = 0x20;
const colon = 0x3a;
/** A head with more lines is left to the general parsers. */
const linesMax = 256;

/** The position of the first byte that is not of this class, or `end`. */
export function skip(bytes: Buffer, from: number, end: number, wanted: number): number {
  let at = from;
  while (at < end && ((classes[bytes[at] ?? 0] ?? 0) & wanted) !== 0) at++;
  return at;
}

/** Skips whole words of four bytes that may all stand in a value. */
function skipWords(view: DataView, from: number, end: number): number {
  const table = classes;
  let at = from;
  for (; at + 4 <= end; at += 4) {
    const word = view.getInt32(at, true);
    const common =
      (table[word & 0xff] ?? 0) &
      (table[(word >> 8) & 0xff] ?? 0) &
      (table[(word >> 16) & 0xff] ?? 0) &
      (table[word >>> 24] ?? 0);
    if ((common & inValue) === 0) break;
  }
  return at;
}

/** The position after `text`, if that is what stands at `from`. */
export function expectText(bytes: Buffer, from: number, end: number, text: string): number {
  const length = Math.min(text.length, end - from);
  if (!spells(bytes, from, text, length)) return unusual;
  return length < text.length ? incomplete : from + length;
}

/** The number that these bytes spell; `unusual` unless all are digits. */
export function readNumber(bytes: Buffer, from: number, to: number): number {
  let number = 0;
  for (let at = from; at < to; at++) {
    const digit = (bytes[at] ?? 0) - 0x30;
    if (digit < 0 || digit > 9) return unusual;
    number = 10 * number + digit;
  }
  return number;
}

/** Where a header line is. Its value is without the spaces around it. */
export class ScannedLine {
  name: FieldName;
  at = 0;
  valueAt = 0;
  valueEnd = 0;
  /** After its CRLF. */
  end = 0;

  constructor(name: FieldName) {
    this.name = name;
  }

  /** Exactly `name: value`, as the balancer would write it. */
  get isCanonical(): boolean {
    return this.valueAt === this.at + this.name.spelled.length + 2 && this.valueEnd === this.end - 2;
  }

  /** `source`: the scanned bytes, or a copy. */
  valueIn(source: ByteSource): ByteRange {
    return new ByteRange(source, this.valueAt, this.valueEnd);
  }

  /** Whether the value is this word of small letters and hyphens, in any case. */
  isWord(bytes: Buffer, word: string): boolean {
    if (this.valueEnd - this.valueAt !== word.length) return false;
    // Only CR would become a hyphen by this bit, and no value has one.
    for (let at = 0; at < word.length; at++)
      if (((bytes[this.valueAt + at] ?? 0) | 0x20) !== word.charCodeAt(at)) return false;
    return true;
  }

  /** The value as a number; `unusual` unless it is 1 to `digitsMax` digits. */
  numberIn(bytes: Buffer, digitsMax: number): number {
    if (this.valueEnd === this.valueAt || this.valueEnd - this.valueAt > digitsMax) return unusual;
    return readNumber(bytes, this.valueAt, this.valueEnd);
  }
}

/** Checks every character of a head's lines, finds their end and notes where each is, in one pass. The next scan overwrites the notes. */
export class LineScanner {
  readonly #start = startOfHead();
  readonly #lines = Array.from({ length: linesMax }, () => new ScannedLine(this.#start));
  /** Complete lines that the last scan has found. */
  count = 0;
  /** The bytes of the last scan, and the same for reading words. */
  #bytes: Buffer | null = null;
  #view = new DataView<ArrayBufferLike>(new ArrayBuffer(0));

  line(index: number): ScannedLine {
    return this.#lines[index] as ScannedLine;
  }

  /** Returns the position after the empty line, `incomplete` or `unusual`. Reads nothing from `end` on. */
  scan(bytes: Buffer, from: number, end: number): number {
    this.count = 0;
    if (bytes !== this.#bytes) this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#bytes = bytes;
    const view = this.#view;
    let previous = this.#start;
    for (let at = from; at < end; this.count += 1) {
      if (bytes[at] === cr) return skipLineEnd(bytes, at, end);
      if (this.count === linesMax) return unusual;
      const line = this.line(this.count);
      at = scanName(bytes, view, at, end, line, previous);
      if (at >= 0) at = scanValue(bytes, view, at, end, line);
      if (at < 0) return at;
      previous = line.name;
    }
    return incomplete;
  }
}

/** Returns the position after the colon. */
function scanName(
  bytes: Buffer,
  view: DataView,
  from: number,
  end: number,
  line: ScannedLine,
  previous: FieldName,
): number {
  line.at = from;
  const expected = expectedNameAt(view, from, end, previous);
  if (expected !== null) {
    line.name = expected;
    return from + expected.spelled.length + 1;
  }
  let at = from;
  let hash = 0;
  for (; at < end; at++) {
    const byte = bytes[at] ?? 0;
    if (((classes[byte] ?? 0) & inName) === 0) break;
    hash = (Math.imul(hash, 31) + byte) | 0;
  }
  if (at === end) return incomplete;
  if (at === from || bytes[at] !== colon) return unusual;
  line.name = fieldNameAt(bytes, from, at, hash, previous);
  return at + 1;
}

/** Returns the position after the line. */
function scanValue(bytes: Buffer, view: DataView, from: number, end: number, line: ScannedLine): number {
  let valueAt = from;
  while (valueAt < end && bytes[valueAt] === space) valueAt++;
  let valueEnd = skip(bytes, skipWords(view, valueAt, end), end, inValue);
  const next = skipLineEnd(bytes, valueEnd, end);
  if (next < 0) return next;
  while (valueEnd > valueAt && bytes[valueEnd - 1] === space) valueEnd--;
  // A tab around a value is allowed, but Node's parser takes it for a part of some values.
  if (bytes[valueAt] === tab || bytes[valueEnd - 1] === tab) return unusual;
  line.valueAt = valueAt;
  line.valueEnd = valueEnd;
  line.end = next;
  return next;
}

/** Only CRLF ends a line: servers disagree on a bare CR or LF (request smuggling). */
export function skipLineEnd(bytes: Buffer, at: number, end: number): number {
  if (at === end) return incomplete;
  if (bytes[at] !== cr) return unusual;
  if (at + 1 === end) return incomplete;
  return bytes[at + 1] === lf ? at + 2 : unusual;
}
