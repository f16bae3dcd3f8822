import { HeaderLines } from '../http/header-lines.ts';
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
  readonly keepAlive: string;
  /** Its fields announce a body, whether or not its status allows one. */
  readonly namesBody: boolean;
}

const statusAt = 'HTTP/1.1 '.length;
const reasonAt = 'HTTP/1.1 200 '.length;
const scanner = new LineScanner();

/**
 * Reads a usual final head in one pass, with the result of `readResponseHead`; runs of unchanged lines stay slices of the received text. Null: it is
 * incomplete or unusual, and the general parser decides. `whole`: the bytes as text, if the caller has that.
 */
export function readPlainResponse(
  method: string,
  bytes: Buffer,
  length: number,
  whole: string | null,
): ReceivedHead | null {
  const status = readStatus(bytes, length);
  // A challenge may begin a sign-in of the connection.
  if (status < 200 || status === 401 || status === 407) return null;
  const linesAt = skipLineEnd(bytes, skip(bytes, reasonAt, length, inValue), length);
  const end = linesAt < 0 ? linesAt : scanner.scan(bytes, linesAt, length);
  if (end < 0) return null;

  const text = whole ?? bytes.toString('latin1', 0, end);
  const names: string[] = [];
  let framings = 0;
  let bodyBytes: number | null = 0;
  let echo: string | undefined;
  let hasSessions = true;
  let isLast = false;
  let keepAlive = '';
  let kept = '';
  let runAt = linesAt;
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
      echo = line.valueIn(text);
    } else if (role === 'keep-alive') keepAlive = line.valueIn(text);
    else if (role === 'no-sessions') hasSessions = false;
    if (role === 'pass' || role === 'length') names.push(lower);
    else {
      kept += text.slice(runAt, line.at);
      runAt = line.end;
    }
  }
  const hasBody = !isBodiless(method, status);
  if (framings > 1 || (hasBody && framings === 0)) return null;
  const fields = HeaderLines.ofText(kept + text.slice(runAt, end - 2), names);
  const head = new ResponseHead(
    status,
    text.slice(reasonAt, linesAt - 2),
    fields,
    end - 2 - linesAt,
    hasBody ? bodyBytes : 0,
  );
  head.echo = echo;
  head.hasSessions = hasSessions;
  return { head, end, isLast, keepAlive, namesBody: bodyBytes !== 0 };
}

function readStatus(bytes: Buffer, length: number): number {
  if (length < reasonAt || expectText(bytes, 0, length, 'HTTP/1.1 ') < 0 || bytes[reasonAt - 1] !== 0x20)
    return unusual;
  return readNumber(bytes, statusAt, reasonAt - 1);
}
