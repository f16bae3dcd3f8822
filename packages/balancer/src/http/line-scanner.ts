import { type FieldName, fieldNameAt, noName, spells } from './field-names.ts';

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
  name: FieldName = noName;
  at = 0;
  valueAt = 0;
  valueEnd = 0;
  /** After its CRLF. */
  end = 0;

  /** Exactly `name: value`, as the balancer would write it. */
  get isCanonical(): boolean {
    return this.valueAt === this.at + this.name.spelled.length + 2 && this.valueEnd === this.end - 2;
  }

  /** `head`: the scanned bytes as text. */
  valueIn(head: string): string {
    return head.slice(this.valueAt, this.valueEnd);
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
  readonly #lines = Array.from({ length: linesMax }, () => new ScannedLine());
  /** Complete lines that the last scan has found. */
  count = 0;

  line(index: number): ScannedLine {
    return this.#lines[index] as ScannedLine;
  }

  /** Returns the position after the empty line, `incomplete` or `unusual`. Reads nothing from `end` on. */
  scan(bytes: Buffer, from: number, end: number): number {
    this.count = 0;
    for (let at = from; at < end; this.count += 1) {
      if (bytes[at] === cr) return skipLineEnd(bytes, at, end);
      if (this.count === linesMax) return unusual;
      at = scanLine(bytes, at, end, this.line(this.count));
      if (at < 0) return at;
    }
    return incomplete;
  }
}

function scanLine(bytes: Buffer, from: number, end: number, line: ScannedLine): number {
  let at = from;
  let hash = 0;
  for (; at < end; at++) {
    const byte = bytes[at] ?? 0;
    if (((classes[byte] ?? 0) & inName) === 0) break;
    hash = (Math.imul(hash, 31) + byte) | 0;
  }
  if (at === end) return incomplete;
  if (at === from || bytes[at] !== colon) return unusual;
  let valueAt = at + 1;
  while (valueAt < end && bytes[valueAt] === space) valueAt++;
  let valueEnd = skip(bytes, valueAt, end, inValue);
  const next = skipLineEnd(bytes, valueEnd, end);
  if (next < 0) return next;
  while (valueEnd > valueAt && bytes[valueEnd - 1] === space) valueEnd--;
  // A tab around a value is allowed, but Node's parser takes it for a part of some values.
  if (bytes[valueAt] === tab || bytes[valueEnd - 1] === tab) return unusual;
  line.name = fieldNameAt(bytes, from, at, hash);
  line.at = from;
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
