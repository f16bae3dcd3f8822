import { STATUS_CODES } from 'node:http';
import { ByteRange, type ByteSource, spells } from '../bytes/byte-range.ts';
import { addToRuns, HeaderLines } from '../http/header-lines.ts';
import { expectText, inValue, LineScanner, readNumber, skip, skipLineEnd, unusual } from '../http/line-scanner.ts';
import { isBodiless } from '../http/response-framing.ts';
import { ResponseHead } from '../http/response-head.ts';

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
