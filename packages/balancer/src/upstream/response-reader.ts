import { STATUS_CODES } from 'node:http';
import { type BodyChunk, ByteRange, ByteSource, spells } from '../connection/bytes.ts';
import { connectionTokens } from '../http/fields.ts';
import {
  addToRuns,
  expectText,
  HeaderLines,
  inValue,
  LineScanner,
  readNumber,
  skip,
  skipLineEnd,
  unusual,
} from '../http/header-lines.ts';
import {
  frameResponse,
  headEnd,
  isBodiless,
  isConnectionAuthChallenge,
  isHeadPrefix,
  ResponseHead,
  readLines,
  readResponseHead,
  statusLine,
  withCrlf,
} from '../http/response-head.ts';
import { bufferedBytesMax, responseHeadBytesMax } from '../limits/limits.ts';

export interface ResponseSink {
  /** Also called for an interim response (status below 200), after which another head follows. */
  head(received: ReceivedHead): void;
  data(chunk: BodyChunk): void;
  /** `trailers`: alternating name and value. */
  end(trailers?: readonly string[]): void;
}

const sizeDigitsMax = 12;
const extensions = /^(?:;[!#$%&'*+.^_`|~0-9A-Za-z-]+(?:=(?:[!#$%&'*+.^_`|~0-9A-Za-z-]+|"[\t !#-[\]-~]*"))?)*$/;
const sizeLineMax = 1_024;

/** The body in a read of at least this length is passed on without a copy. */
const largeReadBytes = 32 * 1024;
/**
 * All connections read into this: to allocate memory for each read, as Node does otherwise, takes longer than the read. A stalled client
 * holds a copy of one read, so a larger one would cost memory.
 */
export const readBuffer = Buffer.allocUnsafeSlow(128 * 1024);

type ParserState = 'head' | 'length' | 'until-close' | 'size' | 'chunk' | 'chunk-end' | 'trailers' | 'over';

/** Incremental parser for the responses on one upstream connection. It is strict about framing; the sink checks the rest. */
export class ResponseReader {
  readonly #sink: ResponseSink;
  #part: ParserState = 'over';
  #method = '';
  /** Bytes of a head, a line or a trailer that is not whole. */
  #partial: Buffer | null = null;
  /** Bytes left in the current body or chunk. */
  #left = 0;
  /** During a large read: the pieces of the body that have been found in it. */
  #pieces: Buffer[] | null = null;

  constructor(sink: ResponseSink) {
    this.#sink = sink;
  }

  /** A request with this method has been sent. */
  begin(method: string): void {
    this.#part = 'head';
    this.#method = method;
    this.#partial = null;
  }

  /** The same as `read` for the first `length` bytes of a buffer that its caller will overwrite. */
  readBorrowed(bytes: Buffer, length: number): string | null {
    const source = new ByteSource(bytes);
    const received = this.#part === 'head' && this.#partial === null ? this.#readPlain(source, length) : null;
    if (received === null || received.head.bytes !== length - received.end || length > bufferedBytesMax) {
      const bodyAt = received?.end ?? 0;
      const isInBody = received !== null || (this.#part !== 'head' && this.#partial === null);
      const isLarge = isInBody && length - bodyAt >= largeReadBytes;
      source.detach(isLarge ? bodyAt : length);
      if (received !== null) this.#beginResponse(received);
      return isLarge ? this.#readInPlace(bytes.subarray(bodyAt, length)) : this.read(source.bytes.subarray(bodyAt));
    }
    // The whole response is in this read, and is usually forwarded before the next one.
    try {
      this.#beginResponse(received);
      if (received.end === length) return null;
      this.#sink.data(new ByteRange(source, received.end, length));
      this.#finish();
      return null;
    } finally {
      source.detach(length);
    }
  }

  /** Parses borrowed bytes that follow a head. All of the body in them reaches the sink as one range. */
  #readInPlace(bytes: Buffer): string | null {
    this.#pieces = [];
    try {
      const fault = this.read(bytes);
      this.#partial &&= Buffer.from(this.#partial);
      this.#passPieces();
      return fault;
    } finally {
      this.#pieces = null;
    }
  }

  #addPiece(piece: Buffer): void {
    if (this.#pieces === null) this.#sink.data(piece);
    else this.#pieces.push(piece);
  }

  /** Moves the pieces together, over the lines of the chunks between them. */
  #passPieces(): void {
    const first = this.#pieces?.shift();
    if (first === undefined || this.#pieces === null) return;
    const rest = Buffer.from(first.buffer, first.byteOffset);
    let { length } = first;
    for (const piece of this.#pieces.splice(0)) length += piece.copy(rest, length);
    const source = new ByteSource(rest.subarray(0, length));
    try {
      this.#sink.data(new ByteRange(source, 0, length));
    } finally {
      source.detach(length);
    }
  }

  /** Parses the next piece. Returns why the response is invalid, or null. */
  read(chunk: Buffer): string | null {
    let bytes = this.#partial === null ? chunk : Buffer.concat([this.#partial, chunk]);
    this.#partial = null;
    while (bytes.length > 0) {
      if (this.#part === 'over') return 'bytes after the end of a response';
      const taken = this.#readNext(bytes);
      if (typeof taken === 'string') return taken;
      if (taken === 0) {
        this.#partial = bytes;
        return null;
      }
      bytes = bytes.subarray(taken);
    }
    return null;
  }

  /** Call when the upstream has closed the connection. Returns whether the response is complete. */
  close(): boolean {
    if (this.#part !== 'until-close') return this.#part === 'over';
    this.#finish();
    return true;
  }

  /** How many bytes were taken, 0 when there are too few; or the fault. */
  #readNext(bytes: Buffer): number | string {
    switch (this.#part) {
      case 'head':
        return this.#readHead(bytes);
      case 'size':
        return this.#readSize(bytes);
      case 'chunk-end':
        return this.#readChunkEnd(bytes);
      case 'trailers':
        return this.#readTrailers(bytes);
      case 'until-close':
        this.#addPiece(bytes);
        return bytes.length;
      default:
        return this.#readBody(bytes);
    }
  }

  #readHead(bytes: Buffer): number | string {
    const received = this.#readPlain(new ByteSource(bytes), bytes.length) ?? readAnyResponse(this.#method, bytes);
    if (received === null) return 0;
    if (typeof received === 'string') return received;
    this.#beginResponse(received);
    return received.end;
  }

  #readPlain(source: ByteSource, length: number): ReceivedHead | null {
    return readPlainResponse(this.#method, source, Math.min(length, responseHeadBytesMax));
  }

  #beginResponse(received: ReceivedHead): void {
    const { status, bytes, isUntilClose } = received.head;
    if (status >= 200) this.#part = bytes !== null ? 'length' : isUntilClose ? 'until-close' : 'size';
    this.#left = bytes ?? 0;
    this.#sink.head(received);
    if (this.#part === 'length' && this.#left === 0) this.#finish();
  }

  #readBody(bytes: Buffer): number {
    const taken = Math.min(this.#left, bytes.length);
    this.#left -= taken;
    this.#addPiece(taken === bytes.length ? bytes : bytes.subarray(0, taken));
    if (this.#left > 0) return taken;
    if (this.#part === 'chunk') this.#part = 'chunk-end';
    else this.#finish();
    return taken;
  }

  #readSize(bytes: Buffer): number | string {
    let size = 0;
    let digits = 0;
    for (; digits < sizeDigitsMax && hexValue(bytes[digits]) >= 0; digits++) size = 16 * size + hexValue(bytes[digits]);
    const end = bytes[digits] === 0x0d && bytes[digits + 1] === 0x0a ? digits : bytes.indexOf('\r\n');
    if (end === -1) return bytes.length > sizeLineMax || bytes.includes('\n') ? 'the size of a chunk' : 0;
    if (digits === 0 || (end > digits && !extensions.test(bytes.toString('latin1', digits, end))))
      return 'the size of a chunk';
    this.#left = size;
    this.#part = size === 0 ? 'trailers' : 'chunk';
    return end + 2;
  }

  #readChunkEnd(bytes: Buffer): number | string {
    if (bytes.length < 2) return bytes[0] === 0x0d ? 0 : 'the end of a chunk';
    if (bytes[0] !== 0x0d || bytes[1] !== 0x0a) return 'the end of a chunk';
    this.#part = 'size';
    return 2;
  }

  #readTrailers(bytes: Buffer): number | string {
    const isNone = bytes[0] === 0x0d && (bytes.length === 1 || bytes[1] === 0x0a);
    const end = isNone ? 0 : bytes.indexOf(headEnd);
    if (end === -1 || (isNone && bytes.length === 1)) return bytes.length > responseHeadBytesMax ? 'its trailers' : 0;
    const lines = isNone ? [] : readLines(bytes.toString('latin1', 0, end), 0);
    if (lines === null) return 'its trailers';
    this.#finish(lines);
    return isNone ? 2 : end + headEnd.length;
  }

  #finish(trailers?: readonly string[]): void {
    this.#passPieces();
    this.#part = 'over';
    this.#sink.end(trailers);
  }
}

/** The general parser for heads. Null: the head is incomplete. A string: why it is invalid. */
export function readAnyResponse(method: string, received: Buffer): ReceivedHead | string | null {
  const bytes = withCrlf(received);
  const end = bytes.indexOf(headEnd);
  if (end === -1) {
    if (!isHeadPrefix(bytes)) return 'no head';
    return bytes.length > responseHeadBytesMax ? 'a head that is too large' : null;
  }
  if (end > responseHeadBytesMax) return 'a head that is too large';
  const text = bytes.toString('latin1', 0, end);
  const lineEnd = text.indexOf('\r\n');
  const line = statusLine.exec(lineEnd === -1 ? text : text.slice(0, lineEnd));
  if (line === null) return 'no status line';
  const lines = lineEnd === -1 ? [] : readLines(text, lineEnd + 2);
  if (lines === null) return 'an invalid header line';
  const status = Number(line[1]);
  // The balancer never asks for it here: what follows it may be meant for another request.
  if (status === 101) return 'a 101 that was not requested';
  const lengths = valuesOf(lines, 'content-length');
  const codings = valuesOf(lines, 'transfer-encoding');
  const framing = frameResponse(method, status, lengths, codings);
  if (framing.kind === 'fault') return framing.why;
  const options = valuesOf(lines, 'connection').flatMap(connectionTokens);
  const isKept = text.startsWith('HTTP/1.1') || options.includes('keep-alive');
  return {
    head: readResponseHead(method, status, line[2] ?? '', lines),
    end: end + headEnd.length - (bytes.length - received.length),
    isLast: !isKept || options.includes('close') || isConnectionAuthChallenge(status, lines),
    keepAlive: ByteRange.of(valuesOf(lines, 'keep-alive').at(-1) ?? ''),
    namesBody: codings.length > 0 || lengths.some((length) => length !== '0'),
  };
}

/** Negative: the byte is no hexadecimal digit. */
function hexValue(byte = 0): number {
  if (byte >= 0x30 && byte <= 0x39) return byte - 0x30;
  const lower = byte | 0x20;
  return lower >= 0x61 && lower <= 0x66 ? lower - 0x57 : -1;
}

/** The values of all lines of this name, which is in lower case. */
function valuesOf(lines: readonly string[], wanted: string): readonly string[] {
  const values: string[] = [];
  for (let at = 0; at + 1 < lines.length; at += 2) {
    const name = lines[at] ?? '';
    if (name.length === wanted.length && name.toLowerCase() === wanted)
      values.push(withoutLastSpaces(lines[at + 1] ?? ''));
  }
  return values;
}

/** Not tabs, which Node's parser takes for a part of a length. */
function withoutLastSpaces(value: string): string {
  let end = value.length;
  while (end > 0 && value.charCodeAt(end - 1) === 0x20) end -= 1;
  return value.slice(0, end);
}

/** The head of a response, and what it says about its connection. */
export interface ReceivedHead {
  readonly head: ResponseHead;
  /** The position after its empty line. */
  readonly end: number;
  /** The connection must not be used again. */
  readonly isLast: boolean;
  /** The value of Keep-Alive; empty without one. */
  readonly keepAlive: ByteRange;
  /** Its fields announce a body, whether or not its status allows one. */
  readonly namesBody: boolean;
}

const statusAt = 'HTTP/1.1 '.length;
const reasonAt = 'HTTP/1.1 200 '.length;
const scanner = new LineScanner();
const noValue = ByteRange.of('');

/**
 * Reads a usual final head in one pass, with the result of `readResponseHead`; unchanged lines stay ranges of `source`. Null: it is incomplete or
 * unusual, and the general parser decides.
 */
export function readPlainResponse(method: string, source: ByteSource, length: number): ReceivedHead | null {
  const { bytes } = source;
  const status = readStatus(bytes, length);
  // A challenge may begin a sign-in of the connection.
  if (status < 200 || status === 401 || status === 407) return null;
  const linesAt = skipLineEnd(bytes, skip(bytes, reasonAt, length, inValue), length);
  const end = linesAt < 0 ? linesAt : scanner.scan(bytes, linesAt, length);
  if (end < 0) return null;

  const runs: number[] = [];
  const names: string[] = [];
  let framings = 0;
  let bodyBytes: number | null = 0;
  let echo: ByteRange | undefined;
  let hasSessions = true;
  let isBusy = false;
  let isLast = false;
  let keepAlive = noValue;
  for (let index = 0; index < scanner.count; index++) {
    const line = scanner.line(index);
    const { lower, inResponse: role } = line.name;
    if (role === 'rebuild' || !line.isCanonical) return null;
    if (role === 'length') {
      framings += 1;
      bodyBytes = line.numberIn(bytes, 15);
      const hasLeadingZero = bytes[line.valueAt] === 0x30 && line.valueEnd > line.valueAt + 1;
      if (bodyBytes === unusual || hasLeadingZero || status === 204) return null;
    } else if (role === 'coding') {
      framings += 1;
      bodyBytes = null;
      if (!line.isWord(bytes, 'chunked')) return null;
    } else if (role === 'connection') {
      if (line.isWord(bytes, 'close')) isLast = true;
      else if (!line.isWord(bytes, 'keep-alive')) return null;
    } else if (role === 'echo') {
      if (echo !== undefined) return null;
      echo = line.valueIn(source);
    } else if (role === 'keep-alive') keepAlive = line.valueIn(source);
    else if (role === 'no-sessions') hasSessions = false;
    else if (role === 'busy') isBusy = true;
    if (role !== 'pass' && role !== 'length') continue;
    names.push(lower);
    addToRuns(runs, line.at, line.end);
  }
  const hasBody = !isBodiless(method, status);
  if (framings > 1 || (hasBody && framings === 0)) return null;
  const fields = HeaderLines.ofScanned({ source, runs, added: '' }, names);
  const head = new ResponseHead(
    status,
    readReason(status, bytes, linesAt - 2),
    fields,
    end - 2 - linesAt,
    hasBody ? bodyBytes : 0,
  );
  head.source = source;
  head.echo = echo;
  head.hasSessions = hasSessions;
  head.isBusy = isBusy;
  return { head, end, isLast, keepAlive, namesBody: bodyBytes !== 0 };
}

function readReason(status: number, bytes: Buffer, end: number): string {
  const usual = STATUS_CODES[status] ?? '';
  const isUsual = end - reasonAt === usual.length && spells(bytes, reasonAt, usual);
  return isUsual ? usual : bytes.toString('latin1', reasonAt, end);
}

function readStatus(bytes: Buffer, length: number): number {
  if (length < reasonAt || expectText(bytes, 0, length, 'HTTP/1.1 ') < 0 || bytes[reasonAt - 1] !== 0x20)
    return unusual;
  return readNumber(bytes, statusAt, reasonAt - 1);
}
