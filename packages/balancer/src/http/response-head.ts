import {
  connectionAuthScheme,
  forOneUser,
  internalHeaders,
  isCdnHeader,
  outcomeHeader,
  parseViewNumber,
  type ViewNumber,
} from '@limpet/core';
import { ByteRange, type ByteSource } from '../connection/bytes.ts';
import {
  connectionTokens,
  isChunked,
  isHopByHop,
  isInternal,
  mayBeTrailer,
  noValues,
  withoutSpace,
  withValue,
} from './fields.ts';
import { HeaderLines } from './header-lines.ts';

/** Marks a head whose framing was repaired before Node's parser read it. Like every internal header, it is not forwarded. */
export const repairedHeader = 'limpet-repaired';

/** An upstream's response head, split into internal fields and those that the client may see. */
export class ResponseHead {
  readonly status: number;
  readonly statusText: string;
  /** As sent, without hop-by-hop and internal fields. Several Set-Cookie stay several. */
  fields: HeaderLines;
  /** Bytes of all header lines that were received. */
  readonly size: number;
  /** Known length of the body; 0 where the method or status has none; null when it ends by chunks or with the connection. */
  readonly bytes: number | null;
  isUntilClose = false;
  /** For a file of `--static`: equal keys prove equal bytes. */
  fileKey: string | null = null;
  /** It had a repeated Content-Length, or one beside Transfer-Encoding. */
  isRepaired = false;
  /** The request id it echoes. */
  echo: ByteRange | undefined;
  /** The read that its lines are a part of; null if they are strings. */
  source: ByteSource | null = null;
  verdict: string | undefined;
  /** The `Limpet-Outcome` of an upstream that is a Limpet itself. */
  outcome: string | undefined;
  /** The view in which the worker gave its verdict. */
  view: ViewNumber | null = null;
  /** False: the app has none of Limpet's sessions. */
  hasSessions = true;
  /** The worker's event loop has hardly rested lately. */
  isBusy = false;
  /** Why the response is invalid or ambiguous. The text is logged, so it contains no received bytes. */
  fault: string | null = null;
  /** The fields that its Connection header names, in lower case. */
  named = nothing;

  constructor(status: number, statusText: string, fields: HeaderLines, size: number, bytes: number | null) {
    this.status = status;
    this.statusText = statusText;
    this.fields = fields;
    this.size = size;
    this.bytes = bytes;
  }

  /** Its fields, alternating name and value. */
  get lines(): readonly string[] {
    return this.fields.list;
  }

  /** No other head follows it. */
  get isFinal(): boolean {
    return this.status >= 200 || this.status === 101;
  }

  /** A false positive costs only a look at the start of the body. */
  get mayBeEventStream(): boolean {
    return this.bytes === null && this.fields.includes('text/event-stream');
  }

  /** Those of the received trailers that the client may see. Both lists alternate name and value. */
  forwardedTrailers(received: readonly string[]): readonly string[] {
    const trailers = HeaderLines.ofList(received.map(withoutSpace));
    return trailers.without((name) => !mayBeTrailer(name) || this.named.has(name)).list;
  }

  /** Not for an app's response: an app that relays this header has run the request itself. `mayHaveRun`: in an earlier attempt. */
  forwardOutcome(mayHaveRun: boolean): void {
    const outcome = mayHaveRun && this.outcome === 'not-executed' ? 'unknown' : this.outcome;
    if (outcome !== undefined) this.fields = HeaderLines.ofList([...this.lines, outcomeHeader, outcome]);
  }

  removeCookies(): void {
    this.fields = this.fields.without((name) => name === 'set-cookie');
  }

  /**
   * Every cookie of the balancer is added here, so no shared cache can give one to another user. It comes after the app's, as in HAProxy,
   * because many scripts keep only the first.
   */
  addCookies(cookies: readonly string[]): void {
    if (cookies.length > 0)
      this.makePrivate(
        false,
        cookies.flatMap((cookie) => ['Set-Cookie', cookie]),
      );
  }

  /** Keeps the response out of shared caches. `mustRevalidate`: the browser may not use it again without asking either. */
  makePrivate(mustRevalidate: boolean, moreLines: readonly string[] = []): void {
    const { fields } = this;
    // A CDN still has to process the page's includes (ESI).
    const content = /content="[^"]*"/i.exec(fields.all('surrogate-control').join())?.[0];
    this.fields = HeaderLines.ofList([
      ...fields.without((name) => name === 'cache-control' || isCdnHeader(name)).list,
      ...(content === undefined ? [] : ['Surrogate-Control', `no-store, ${content}`]),
      'Cache-Control',
      forOneUser(fields.all('cache-control').join(), mustRevalidate),
      ...moreLines,
    ]);
  }
}

/** The values of the lines that decide how the others are read. */
interface ControlHeaders {
  lengths: string[];
  codings: string[];
  /** Fields that are meant for this connection alone, lower case: what its Connection lines name beside the usual. */
  named: ReadonlySet<string>;
}

function readDecisive(raw: readonly (string | Buffer)[]): ControlHeaders {
  let lengths = noValues;
  let codings = noValues;
  let named = noValues;
  for (let at = 0; at + 1 < raw.length; at += 2) {
    const part = raw[at] ?? '';
    // Most names have another length than these three, and are not looked at.
    if (part.length !== 10 && part.length !== 14 && part.length !== 17) continue;
    const name = text(part).toLowerCase();
    // llhttp keeps trailing spaces, which are not part of the value (RFC 9112 §5.1) and would make a length invalid.
    const value = (): string => withoutSpace(text(raw[at + 1]));
    if (name === 'content-length') lengths = withValue(lengths, value());
    else if (name === 'transfer-encoding') codings = withValue(codings, value());
    else if (name === 'connection')
      for (const token of connectionTokens(value())) if (!isHopByHop(token)) named = withValue(named, token);
  }
  return { lengths, codings, named: named === noValues ? nothing : new Set(named) };
}

const nothing: ReadonlySet<string> = new Set();

/** Reads a response head out of its raw lines (names and values alternating). */
export function readResponseHead(
  method: string,
  status: number,
  statusText: string,
  raw: readonly (string | Buffer)[],
): ResponseHead {
  const { lengths, codings, named } = readDecisive(raw);
  const framing = frameResponse(method, status, lengths, codings);
  let length = formatLength(status, lengths, codings);
  const lines: string[] = [];
  let echo: string | undefined;
  let isOneEcho = true;
  let view: ViewNumber | null = null;
  let verdict: string | undefined;
  let outcome: string | undefined;
  let hasSessions = true;
  let isBusy = false;
  let isRepaired = lengths.length > 0 && (codings.length > 0 || lengths.join().includes(','));
  for (let at = 0; at + 1 < raw.length; at += 2) {
    const spelled = text(raw[at]);
    const name = spelled.toLowerCase();
    const value = withoutSpace(text(raw[at + 1]));
    if (name === internalHeaders.request) {
      isOneEcho &&= echo === undefined || echo === value;
      echo = value;
    } else if (name === internalHeaders.view) view = parseViewNumber(value);
    else if (name === internalHeaders.verdict) verdict = value;
    else if (name === outcomeHeader) outcome = value;
    else if (name === internalHeaders.sessions) hasSessions = false;
    else if (name === internalHeaders.busy) isBusy = true;
    else if (name === repairedHeader) isRepaired = true;
    if (isInternal(name) || (isHopByHop(name) && !(name === 'trailer' && framing.kind === 'chunked'))) continue;
    if (name === 'content-length') {
      if (length !== null) lines.push(spelled, length);
      length = null;
      continue;
    }
    if (named.has(name) && name !== 'set-cookie') continue;
    lines.push(spelled, value);
  }
  // Each line has a colon, a blank and its end besides.
  const size = raw.reduce((sum, part) => sum + part.length + 2, 0);
  const bytes = framing.kind === 'length' ? framing.bytes : framing.kind === 'none' ? 0 : null;
  const head = new ResponseHead(
    status,
    printable.test(statusText) ? statusText : '',
    HeaderLines.ofList(lines),
    size,
    bytes,
  );
  // Conflicting request ids count as a missing one.
  head.echo = isOneEcho && echo !== undefined ? ByteRange.of(echo) : undefined;
  head.verdict = verdict;
  head.outcome = outcome;
  head.view = verdict === undefined ? null : view;
  head.hasSessions = hasSessions;
  head.isBusy = isBusy;
  head.named = named;
  head.isRepaired = isRepaired;
  head.isUntilClose = framing.kind === 'until-close';
  head.fault = status < 100 || status > 999 ? 'its status' : framing.kind === 'fault' ? framing.why : null;
  return head;
}

/**
 * The Content-Length to forward, or null. It is meaningless with chunked encoding, and on a 204 it would make a client wait for a body (RFC
 * 9110 §8.6). For HEAD and 304 it describes the full response.
 */
function formatLength(status: number, lengths: readonly string[], codings: readonly string[]): string | null {
  if (lengths.length === 0 || codings.length > 0 || status === 204 || status < 200) return null;
  const bytes = commonLength(lengths);
  return bytes === null ? null : String(bytes);
}

/** llhttp lets control bytes through in a reason phrase, and undici reads it as UTF-8: what is not plain is left out. */
const printable = /^[\t\x20-\x7e]*$/;

const text = (part: string | Buffer | undefined): string =>
  typeof part === 'string' ? part : (part?.toString('latin1') ?? '');

/** How the body of a response ends. */
export type ResponseFraming =
  | { readonly kind: 'none' }
  | { readonly kind: 'length'; readonly bytes: number }
  | { readonly kind: 'chunked' }
  | { readonly kind: 'until-close' }
  /** Two readers could end it at different bytes. `why`: for the log. */
  | { readonly kind: 'fault'; readonly why: string };

const none: ResponseFraming = { kind: 'none' };
const chunked: ResponseFraming = { kind: 'chunked' };
const untilClose: ResponseFraming = { kind: 'until-close' };

/** HEAD, 1xx, 204 and 304: the response ends with its head, whatever its fields say. */
export const isBodiless = (method: string, status: number): boolean =>
  method === 'HEAD' || status < 200 || status === 204 || status === 304;

/**
 * RFC 9112 §6.3: chunked encoding overrides a length, and equal lengths count as one. `lengths` and `codings`: the values of all
 * Content-Length and Transfer-Encoding lines.
 */
export function frameResponse(
  method: string,
  status: number,
  lengths: readonly string[],
  codings: readonly string[],
): ResponseFraming {
  if (isBodiless(method, status)) return none;
  // RFC 2616 had this name for no coding, and hand-written event streams use it to keep Node from sending chunks.
  if (codings.length === 1 && lengths.length === 0 && codings[0]?.toLowerCase() === 'identity') return untilClose;
  if (codings.length > 0) {
    // Another coding would have to be undone here: the client has not asked for it.
    const isPlain = codings.length === 1 && isChunked(codings[0] ?? '');
    return isPlain ? chunked : { kind: 'fault', why: 'its Transfer-Encoding is not the one word chunked' };
  }
  if (lengths.length === 0) return untilClose;
  const bytes = commonLength(lengths);
  return bytes === null ? { kind: 'fault', why: 'its Content-Length' } : { kind: 'length', bytes };
}

/** The length that all lines, and all members of their lists, name; null: they differ, or one is no length. */
export function commonLength(lengths: readonly string[]): number | null {
  const values = lengths.flatMap((line) => line.replaceAll(', ', ',').split(','));
  const [first = ''] = values;
  return /^[0-9]{1,15}$/.test(first) && values.every((value) => value === first) ? Number(first) : null;
}

/** Strict parsing of response heads, as a proxy needs it. */

export const headEnd = Buffer.from('\r\n\r\n');
export const statusLine = /^HTTP\/1\.[01] ([1-9][0-9]{2})(?: ([^\r\n]*))?$/;
const token = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;
/** Control characters are forbidden in values. Bytes above ASCII pass unchanged. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const odd = /[\0-\x08\n-\x1f\x7f]/;
/** Parsers disagree on whether a bare LF ends a line. */
const bareLineEnd = /(?:^|[^\r])\n/;

/**
 * Gives a head CRLF as its line ends if its status line ends with a bare LF (RFC 9112 §2.2), as far as it has arrived; the bytes after it
 * stay. In any other head a bare LF is still refused, because it may come from a value that an attacker has chosen.
 */
export function withCrlf(bytes: Buffer): Buffer {
  const lineEnd = bytes.indexOf(0x0a);
  if (lineEnd <= 0 || bytes[lineEnd - 1] === 0x0d) return bytes;
  const text = bytes.toString('latin1');
  const head = /^.*?\n\r?\n/s.exec(text)?.[0] ?? text;
  return Buffer.concat([Buffer.from(head.replace(/\r?\n/g, '\r\n'), 'latin1'), bytes.subarray(head.length)]);
}

/** Whether the bytes can still become a valid head, so that garbage is rejected without waiting for more. */
export function isHeadPrefix(bytes: Buffer): boolean {
  const text = bytes.toString('latin1');
  if (bareLineEnd.test(text)) return false;
  const lineEnd = text.indexOf('\r\n');
  if (lineEnd === -1) return text.startsWith('HTTP/1.'.slice(0, text.length));
  return (
    statusLine.test(text.slice(0, lineEnd)) && readLines(text.slice(0, text.lastIndexOf('\r\n')), lineEnd + 2) !== null
  );
}

/** The header lines from there on, alternating name and value; null: a line is invalid. */
export function readLines(text: string, from: number): readonly string[] | null {
  const lines: string[] = [];
  for (let at = from; at < text.length;) {
    const found = text.indexOf('\r\n', at);
    const end = found === -1 ? text.length : found;
    const colon = text.indexOf(':', at);
    if (colon === -1 || colon > end) return null;
    const name = text.slice(at, colon);
    let valueAt = colon + 1;
    while (valueAt < end && (text.charCodeAt(valueAt) === 0x20 || text.charCodeAt(valueAt) === 0x09)) valueAt += 1;
    const value = text.slice(valueAt, end);
    if (!token.test(name) || odd.test(value)) return null;
    lines.push(name, value);
    at = end + 2;
  }
  return lines;
}

/** Whether a line of this name names NTLM or Negotiate. */
export const namesConnectionAuth = (lines: HeaderLines, name: string): boolean =>
  lines.has(name) && lines.all(name).some((value) => connectionAuthScheme.test(value));

/** Whether the response is an NTLM or Negotiate challenge. */
export function isConnectionAuthChallenge(status: number, list: readonly string[]): boolean {
  if (status !== 401 && status !== 407) return false;
  const lines = HeaderLines.ofList(list);
  return namesConnectionAuth(lines, 'www-authenticate') || namesConnectionAuth(lines, 'proxy-authenticate');
}
