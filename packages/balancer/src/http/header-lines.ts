import { assert, idempotencyKeyHeader, internalHeaders, outcomeHeader } from '@limpet/core';
import { ByteRange, type ByteSource, type MessageBuffer, spells } from '../connection/bytes.ts';
import {
  isForwarded,
  isHopByHop,
  isInternal,
  isRelayedFromProxy,
  isTrustedByServers,
  isUnderscoreAlias,
  withoutSpace,
} from './fields.ts';
import { viaToCdnLoop } from './forwarded.ts';

const oddInName = /[^!#$%&'*+.^_`|~0-9A-Za-z-]/;
const oddInValue = /[^\t -~\x80-\xff]/;
const noValues: readonly string[] = [];

export const notWritableError = (): Error =>
  Object.assign(new Error('the head cannot be written'), { code: 'LIMPET_NOT_WRITABLE' });

/** Checked lines, each exactly `name: value` and CRLF: runs of received bytes, then those that the balancer adds. */
export interface ScannedLines {
  readonly source: ByteSource;
  /** Alternating start and end. */
  readonly runs: readonly number[];
  readonly added: string;
}

/** The last added lines whose Via was replaced. All requests of a connection have the same ones. */
let replaced = { from: '', to: '', names: noValues };

/**
 * Header lines that are to be forwarded. The fast lane has them as bytes and writes them as bytes; Node's server and undici work with lists.
 * Other forms are made only on demand.
 */
export class HeaderLines {
  /** In lower case, one for each line. */
  readonly names: readonly string[];
  readonly #scanned: ScannedLines | null;
  #text: string | null = null;
  #external: HeaderLines | null = null;
  #list: readonly string[] | null;

  private constructor(names: readonly string[], scanned: ScannedLines | null, list: readonly string[] | null) {
    this.names = names;
    this.#scanned = scanned;
    this.#list = list;
  }

  /** `names`: those of the lines, in lower case. */
  static ofScanned(scanned: ScannedLines, names: readonly string[]): HeaderLines {
    return new HeaderLines(names, scanned, null);
  }

  /** `list`: alternating name and value. */
  static ofList(list: readonly string[]): HeaderLines {
    const names: string[] = [];
    for (let at = 0; at < list.length; at += 2) names.push(fieldNameOf(list[at] ?? '').lower);
    return new HeaderLines(names, null, list);
  }

  /** Throws like `formatLines`. */
  get text(): string {
    this.#text ??= this.#scanned === null ? formatLines(this.list) : textOf(this.#scanned);
    return this.#text;
  }

  /** Throws like `formatLines`. Afterwards `writeTo` does not. */
  check(): void {
    if (this.#scanned === null) this.#text ??= formatLines(this.list);
  }

  writeTo(message: MessageBuffer): void {
    if (this.#scanned === null) {
      message.text(this.text);
      return;
    }
    const { source, runs, added } = this.#scanned;
    for (let at = 0; at < runs.length; at += 2) message.slice(source.bytes, runs[at] ?? 0, runs[at + 1] ?? 0);
    message.text(added);
  }

  /** Alternating name and value. */
  get list(): readonly string[] {
    this.#list ??= splitLines(this.text);
    return this.#list;
  }

  /** The same lines as an external upstream gets them: see `viaToCdnLoop`. Scanned lines stay bytes. */
  get external(): HeaderLines {
    this.#external ??= this.#replaceVia();
    return this.#external;
  }

  #replaceVia(): HeaderLines {
    const line = this.names.indexOf('via');
    if (line === -1) return this;
    if (this.#scanned === null) {
      const list = [...this.list];
      list.splice(2 * line, 2, ...viaToCdnLoop(list[2 * line + 1] ?? ''));
      return HeaderLines.ofList(list);
    }
    const { source, runs, added } = this.#scanned;
    if (added !== replaced.from) {
      // Via is the first line that the balancer adds.
      const end = added.indexOf('\r');
      const lines = HeaderLines.ofList(viaToCdnLoop(added.slice('Via: '.length, end)));
      replaced = { from: added, to: [lines.text, added.slice(end + 2)].join(''), names: lines.names };
    }
    const names = [...this.names];
    names.splice(line, 1, ...replaced.names);
    return HeaderLines.ofScanned({ source, runs, added: replaced.to }, names);
  }

  /** `name`: in lower case, here and below. */
  has(name: string): boolean {
    return this.names.includes(name);
  }

  /** Whether any line contains this text. Received bytes do not become strings for it. */
  includes(text: string): boolean {
    if (this.#scanned === null) return this.list.some((part) => part.includes(text));
    const { source, runs } = this.#scanned;
    return new ByteRange(source, runs[0] ?? 0, runs.at(-1) ?? 0).includes(text);
  }

  /** The lines whose name, in lower case, does not meet the condition. */
  without(isDropped: (name: string) => boolean): HeaderLines {
    if (!this.names.some(isDropped)) return this;
    return HeaderLines.ofList(this.list.filter((_, at) => !isDropped(this.names[at >> 1] ?? '')));
  }

  /** These lines in place of those that have their names. `list`: alternating name and value. */
  with(list: readonly string[]): HeaderLines {
    const { names } = HeaderLines.ofList(list);
    return HeaderLines.ofList(this.without((name) => names.includes(name)).list.concat(list));
  }

  first(name: string): string | undefined {
    const line = this.names.indexOf(name);
    if (line === -1) return undefined;
    if (this.#list !== null) return this.#list[2 * line + 1];
    // The other lines need not become strings of their own.
    const { text } = this;
    let at = 0;
    for (let skipped = 0; skipped < line; skipped++) at = text.indexOf('\n', at) + 1;
    return withoutSpace(text.slice(at + name.length + 1, text.indexOf('\r', at)));
  }

  all(name: string): readonly string[] {
    let line = this.names.indexOf(name);
    if (line === -1) return noValues;
    const values: string[] = [];
    for (; line !== -1; line = this.names.indexOf(name, line + 1)) values.push(this.list[2 * line + 1] ?? '');
    return values;
  }
}

/** Adds a line to runs of lines. */
export function addToRuns(runs: number[], at: number, end: number): void {
  if (runs.length > 0 && runs[runs.length - 1] === at) runs[runs.length - 1] = end;
  else runs.push(at, end);
}

function textOf({ source, runs, added }: ScannedLines): string {
  let text = '';
  for (let at = 0; at < runs.length; at += 2) text += source.bytes.toString('latin1', runs[at], runs[at + 1]);
  return text + added;
}

/**
 * Throws LIMPET_NOT_WRITABLE for a character that could end a line early (header injection). One above 0xff is written as its lower byte, which
 * may be a line end.
 */
export function formatLines(list: readonly string[]): string {
  let text = '';
  for (let at = 0; at + 1 < list.length; at += 2) {
    if (!fieldNameOf(list[at] ?? '').isToken || oddInValue.test(list[at + 1] ?? '')) throw notWritableError();
    text += `${list[at]}: ${list[at + 1]}\r\n`;
  }
  return text;
}

/** Names and values of checked lines, each of which ends with CRLF. */
export function splitLines(text: string): string[] {
  const list: string[] = [];
  for (let at = 0; at < text.length;) {
    const colon = text.indexOf(':', at);
    const end = text.indexOf('\r', colon);
    assert(colon !== -1 && end !== -1, 'header lines are checked before they are split');
    list.push(text.slice(at, colon), withoutSpace(text.slice(colon + 1, end)));
    at = end + 2;
  }
  return list;
}

/**
 * What the fast lane does with a line of a request. `rebuild`: the head builder of the careful lane makes the head. `careful`: the line changes
 * how the message is read, and the connection leaves the lane. `claim`: goes into the lines that the balancer adds. `from-proxy`: is forwarded
 * only from a trusted proxy.
 */
export type RequestRole =
  'pass' | 'drop' | 'rebuild' | 'careful' | 'claim' | 'from-proxy' | 'host' | 'cookie' | 'length' | 'connection';

/** The same for a response. */
export type ResponseRole =
  'pass' | 'drop' | 'rebuild' | 'length' | 'coding' | 'connection' | 'keep-alive' | 'echo' | 'no-sessions' | 'busy';

/** A field name in one spelling. */
export interface FieldName {
  readonly spelled: string;
  readonly lower: string;
  /** It has only the characters of a name. */
  readonly isToken: boolean;
  readonly inRequest: RequestRole;
  readonly inResponse: ResponseRole;
}

const requestRoles = new Map<string, RequestRole>([
  ['host', 'host'],
  ['cookie', 'cookie'],
  ['content-length', 'length'],
  ['connection', 'connection'],
  ['via', 'claim'],
  ['x-forwarded-for', 'claim'],
  ['x-forwarded-proto', 'claim'],
  ['x-forwarded-host', 'claim'],
  [idempotencyKeyHeader, 'rebuild'],
  ['max-forwards', 'rebuild'],
  // `Connection: close` names a field, too, which is then removed.
  ['close', 'rebuild'],
  ['proxy-authenticate', 'drop'],
  ['proxy-authorization', 'drop'],
]);

const responseRoles = new Map<string, ResponseRole>([
  ['content-length', 'length'],
  ['transfer-encoding', 'coding'],
  ['connection', 'connection'],
  ['keep-alive', 'keep-alive'],
  ['close', 'rebuild'],
  ['trailer', 'rebuild'],
  [internalHeaders.request, 'echo'],
  [internalHeaders.sessions, 'no-sessions'],
  [internalHeaders.busy, 'busy'],
  [internalHeaders.verdict, 'rebuild'],
  [outcomeHeader, 'rebuild'],
]);

function otherRequestRole(name: string): RequestRole {
  if (isHopByHop(name)) return 'careful';
  if (isInternal(name) || isUnderscoreAlias(name)) return 'drop';
  if (isTrustedByServers(name)) return 'rebuild';
  if (isRelayedFromProxy(name)) return 'from-proxy';
  return isForwarded(name) ? 'drop' : 'pass';
}

/** A longer name is not kept. */
const cachedBytesMax = 64;

function classify(spelled: string): FieldName {
  const lower = spelled.toLowerCase();
  return {
    spelled,
    lower,
    isToken: !oddInName.test(spelled),
    inRequest: requestRoles.get(lower) ?? otherRequestRole(lower),
    inResponse: responseRoles.get(lower) ?? (isInternal(lower) || isHopByHop(lower) ? 'drop' : 'pass'),
  };
}

/** A power of two. A new name replaces the one in its slot, so invented names cannot make the table grow or a lookup longer. */
const slots = 4_096;
const known = new Array<FieldName>(slots).fill(classify('Host'));

/** The name between `from` and the colon at `to`. `hash`: any function of its bytes; it only selects the slot. */
function fieldNameAt(bytes: Buffer, from: number, to: number, hash: number): FieldName {
  const slot = hash & (slots - 1);
  const cached = known[slot] as FieldName;
  if (cached.spelled.length === to - from && spells(bytes, from, cached.spelled)) return cached;
  const name = classify(bytes.toString('latin1', from, to));
  if (to - from <= cachedBytesMax) known[slot] = name;
  return name;
}

const bySpelling = new Map<string, FieldName>();

/** The same for a name that is a string. Invented names cannot make the table grow: it is emptied when it is full. */
export function fieldNameOf(spelled: string): FieldName {
  const cached = bySpelling.get(spelled);
  if (cached !== undefined) return cached;
  if (spelled.length > cachedBytesMax) return classify(spelled);
  if (bySpelling.size === slots) bySpelling.clear();
  // A copy, because a slice of a string keeps all of it in memory.
  const name = classify([...spelled].join(''));
  bySpelling.set(name.spelled, name);
  return name;
}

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
  readonly #lines = Array.from({ length: linesMax }, () => new ScannedLine(classify('')));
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
    for (let at = from; at < end; this.count += 1) {
      if (bytes[at] === cr) return skipLineEnd(bytes, at, end);
      if (this.count === linesMax) return unusual;
      const line = this.line(this.count);
      at = scanName(bytes, at, end, line);
      if (at >= 0) at = scanValue(bytes, view, at, end, line);
      if (at < 0) return at;
    }
    return incomplete;
  }
}

/** Returns the position after the colon. */
function scanName(bytes: Buffer, from: number, end: number, line: ScannedLine): number {
  line.at = from;
  let at = from;
  let hash = 0;
  for (; at < end; at++) {
    const byte = bytes[at] ?? 0;
    if (((classes[byte] ?? 0) & inName) === 0) break;
    hash = (Math.imul(hash, 31) + byte) | 0;
  }
  if (at === end) return incomplete;
  if (at === from || bytes[at] !== colon) return unusual;
  line.name = fieldNameAt(bytes, from, at, hash);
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
