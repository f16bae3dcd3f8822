import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  forOneUser,
  type IdempotencyDigests,
  internalHeaders,
  internalPrefix,
  type PriorResponse,
  parseIdempotencyDigests,
  parseRequestId,
  parseViewNumber,
  type RequestId,
  sharedCacheHeaders,
  type View,
  type ViewNumber,
  type WorkerVerdict,
} from '@limpet/core';

/** What the balancer says about a request, in the last headers of its head. */
export interface InternalHead {
  readonly request: RequestId;
  readonly view: ViewNumber;
  readonly attempt: number;
  /** Null if the request has certainly not run anywhere: the first attempt, or after only 421s and refused connections. */
  readonly prior: PriorResponse | null;
  /** As sent: its MAC is not checked yet. */
  readonly session: string | null;
  /** Its Idempotency-Key, null without one. */
  readonly keyed: IdempotencyDigests | null;
  /** Null for the cluster's default. */
  readonly deadlineMs: number | null;
  /** The client's address, port and protocol. */
  readonly client: string;
  readonly admit: boolean;
  readonly probe: boolean;
  /** The client sent more session ids, which the balancer tries if this session has ended. */
  readonly hasOthers: boolean;
}

/** Headers that HTTP clients append after those of their caller. */
const framing = new Set(['content-length', 'transfer-encoding', 'connection', 'upgrade', 'host']);

/** In the order that `readHead` expects. With an object instead of a list, V8 would have to intern every header name of every request. */
const names: readonly string[] = [
  internalHeaders.request,
  internalHeaders.view,
  internalHeaders.attempt,
  internalHeaders.prior,
  internalHeaders.session,
  internalHeaders.key,
  internalHeaders.deadline,
  internalHeaders.admit,
  internalHeaders.probe,
  internalHeaders.client,
  internalHeaders.others,
];

const attemptMax = 1000;
const deadlineMsMax = 600_000;

/**
 * Reads the internal headers and hides them from the app. The request id is exposed as X-Request-Id, unless the request has one. Returns
 * null if the request did not come from a balancer (its id is missing or invalid).
 */
export function extractInternalHead(req: IncomingMessage): InternalHead | null {
  const raw = req.rawHeaders;
  let end = raw.length;
  while (end >= 2 && framing.has((raw[end - 2] ?? '').toLowerCase())) end -= 2;
  let start = end;
  const values: (string | undefined)[] = names.map(() => undefined);
  // Only the trailing headers count. If a client's header of the same name slips through, it precedes the balancer's and is ignored.
  for (; start >= 2; start -= 2) {
    const name = (raw[start - 2] ?? '').toLowerCase();
    if (!name.startsWith(internalPrefix)) break;
    const at = names.indexOf(name);
    if (at >= 0 && values[at] !== undefined) break;
    if (at >= 0) values[at] = raw[start - 1];
  }
  const head = readHead(values, raw, start);
  const isNamed = head === null || hasLine(raw, start, requestIdName);
  if (start < end) replace(req, start, end, isNamed ? [] : ['X-Request-Id', head.request]);
  return head;
}

const requestIdName = 'x-request-id';

function hasLine(raw: readonly string[], end: number, wanted: string): boolean {
  for (let at = 0; at < end; at += 2) {
    const name = raw[at] ?? '';
    if (name.length === wanted.length && name.toLowerCase() === wanted) return true;
  }
  return false;
}

/** A balancer of an earlier release names the client in X-Forwarded-For only, its last address being the other end of the connection. */
function clientIn(raw: readonly string[], end: number): string {
  const lastOf = (name: string): string | undefined => {
    for (let at = end - 2; at >= 0; at -= 2)
      if (raw[at]?.toLowerCase() === name) return raw[at + 1]?.split(',').at(-1)?.trim();
    return undefined;
  };
  return `${lastOf('x-forwarded-for') ?? '127.0.0.1'} 0 ${lastOf('x-forwarded-proto') ?? 'http'}`;
}

/** `values`: in the order of `names`. The other lines end at `end` of `raw`. */
function readHead(values: readonly (string | undefined)[], raw: readonly string[], end: number): InternalHead | null {
  const [id = '', number = '', count = '1', prior, session = null, key, deadline, admit, probe, client, others] =
    values;
  const request = parseRequestId(id);
  const view = readView(number);
  const attempt = readCount(count, attemptMax);
  if (request === null || view === null || attempt === null || attempt === 0) return null;
  return {
    request,
    view,
    attempt,
    prior: prior === undefined ? null : prior === 'nothing' ? 'nothing' : 'head',
    session,
    keyed: key === undefined ? null : parseIdempotencyDigests(key),
    deadlineMs: deadline === undefined ? null : readCount(deadline, deadlineMsMax),
    client: client ?? clientIn(raw, end),
    admit: admit === '1',
    probe: probe === '1',
    hasOthers: others === '1',
  };
}

let lastView: { readonly text: string; readonly view: ViewNumber | null } = { text: '', view: null };

/** Nearly every request names the same view as the one before. */
function readView(text: string): ViewNumber | null {
  if (text !== lastView.text) lastView = { text, view: parseViewNumber(text) };
  return lastView.view;
}

function readCount(text: string, max: number): number | null {
  if (!/^[0-9]{1,9}$/.test(text)) return null;
  return Math.min(Number(text), max);
}

let countSymbol: symbol | null | undefined;

/** Node builds `headers` and `headersDistinct` from the first so many of `rawHeaders`, when they are asked for. */
function countSymbolOf(req: IncomingMessage): symbol | null {
  countSymbol ??= Object.getOwnPropertySymbols(req).find((symbol) => symbol.description === 'kHeadersCount') ?? null;
  return countSymbol;
}

/** Replaces the internal headers with `lines`. */
function replace(req: IncomingMessage, start: number, end: number, lines: readonly string[]): void {
  const symbol = countSymbolOf(req);
  // A cast, because `Reflect` takes ten times as long.
  const built = req as unknown as { [count: symbol]: number; headers: object | null };
  if (symbol !== null && built[symbol] === req.rawHeaders.length) {
    req.rawHeaders.splice(start, end - start, ...lines);
    built[symbol] = req.rawHeaders.length;
    // Node may have built `headers` for Host and Expect. Null makes it rebuild them on the next access.
    built.headers = null;
    return;
  }
  // Fallback for a Node with other internals: build both objects now and delete the internal headers.
  const { headers, headersDistinct } = req;
  const taken = req.rawHeaders.splice(start, end - start, ...lines);
  for (let at = 0; at < taken.length; at += 2) {
    const name = (taken[at] ?? '').toLowerCase();
    delete headers[name];
    delete headersDistinct[name];
  }
  const [name, value] = lines;
  if (name === undefined || value === undefined) return;
  headers[name.toLowerCase()] = value;
  headersDistinct[name.toLowerCase()] = [value];
}

/** Finds the request's id in the bytes of a head that was not parsed. The balancer writes its lines last, and removes those of clients. */
export function findRequestId(bytes: Buffer): RequestId | null {
  const end = bytes.indexOf('\r\n\r\n');
  const line = `\r\n${internalHeaders.request}: `;
  const at = end === -1 ? -1 : bytes.subarray(0, end).lastIndexOf(line);
  const from = at + line.length;
  return at === -1 ? null : parseRequestId(bytes.toString('latin1', from, bytes.indexOf('\r\n', from)));
}

/** One chunk as a stream passes it to `_writev`. */
export interface WriteChunk {
  readonly chunk: string | Buffer;
  readonly encoding: BufferEncoding;
}

/** The headers that the worker adds to every final response: the request id and its current view. */
export const internalLines = (request: RequestId, view: View | null): string =>
  `${internalHeaders.request}: ${request}\r\n${internalHeaders.view}: ${view?.term ?? 0}.${view?.number ?? 0}\r\n`;

/** Added while the app does not use Limpet's sessions, so that the balancer keeps affinity by other means. */
export const noSessionsLine = `${internalHeaders.sessions}: none\r\n`;

const reasons = {
  204: 'No Content',
  401: 'Unauthorized',
  409: 'Conflict',
  421: 'Misdirected Request',
  422: 'Unprocessable Content',
  500: 'Internal Server Error',
  502: 'Bad Gateway',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
} as const;

export type LimpetStatus = keyof typeof reasons;

export const isLimpetStatus = (status: number): status is LimpetStatus => Object.hasOwn(reasons, status);

/** An empty response that Limpet sends instead of the app's. It closes the connection unless `keep` is set. */
export function limpetResponse(
  status: LimpetStatus,
  lines: string,
  verdict: WorkerVerdict | 'ended' | null,
  keep = false,
): string {
  const reported = verdict === null ? '' : `${internalHeaders.verdict}: ${verdict}\r\n`;
  const length = status === 204 ? '' : 'content-length: 0\r\n';
  return `HTTP/1.1 ${status} ${reasons[status]}\r\n${lines}${reported}${length}${keep ? '' : 'connection: close\r\n'}\r\n`;
}

const crlf = '\r\n';
/** The most bytes buffered while waiting for the end of a status line that the app writes in parts. */
const unbrokenMax = 16_384;

/** The result of `injectLines`. `head` is true if the chunks contain the final status line. */
export interface Injected {
  readonly chunks: readonly WriteChunk[];
  readonly head: boolean;
  /** An incomplete status line, to be prepended to the next write. */
  readonly rest: Buffer | null;
}

/**
 * Inserts `lines` after the first final status line (101 counts as final). 102 and 103 pass unchanged. A 100 is dropped, because the
 * balancer has sent its own. Works on bytes, so the app's ServerResponse never shows a
 * header that the app did not set.
 */
export function injectLines(chunks: readonly WriteChunk[], lines: string): Injected {
  const out: WriteChunk[] = [];
  for (let at = 0; at < chunks.length; at++) {
    const chunk = withoutContinue(chunks[at]);
    if (chunk === undefined || chunk.chunk.length === 0) continue;
    const headAt = skipInterim(chunk);
    if (headAt === chunk.chunk.length) {
      out.push(chunk);
      continue;
    }
    // A head that the app writes by hand may have bare line feeds.
    const lineEnd = chunk.chunk.indexOf('\n', headAt);
    if (lineEnd < 0) return injectBroken([...out], [chunk, ...chunks.slice(at + 1)], lines);
    const spliced = splice(chunk, lineEnd + 1, lines);
    for (const one of spliced) out.push(one);
    for (at += 1; at < chunks.length; at++) out.push(chunks[at] as WriteChunk);
    return { chunks: out, head: true, rest: null };
  }
  return { chunks: out, head: false, rest: null };
}

const cacheLine = new RegExp(`^(?:cache-control|${sharedCacheHeaders.join('|')}):`, 'i');

const anyCookie = /set-cookie: /i;

const setsCookie = (head: string, name: string): boolean =>
  anyCookie.test(head) && head.toLowerCase().includes(`set-cookie: ${name.toLowerCase()}`);

/**
 * Keeps a response that sets the session cookie out of shared caches, which the app's own session middleware does not do. `cookieLine`:
 * a cookie that Limpet is going to add, or empty.
 */
export function markPrivate(
  chunks: readonly WriteChunk[],
  cookieName: string | undefined,
  cookieLine: string,
): readonly WriteChunk[] {
  const first = chunks[0];
  if ((cookieName === undefined && cookieLine === '') || typeof first?.chunk !== 'string') return chunks;
  const end = first.chunk.indexOf(crlf + crlf, skipInterim(first));
  if (end < 0 || (cookieLine === '' && !setsCookie(first.chunk.slice(0, end), cookieName ?? ''))) return chunks;
  const head = first.chunk.slice(0, end).split(crlf);
  const control = head.filter((line) => /^cache-control:/i.test(line)).map((line) => line.slice(line.indexOf(':') + 1));
  const kept = head.filter((line) => !cacheLine.test(line));
  const chunk = [...kept, `Cache-Control: ${forOneUser(control.join())}`].join(crlf) + first.chunk.slice(end);
  return [{ chunk, encoding: first.encoding }, ...chunks.slice(1)];
}

/** Removes the lines from the head that set a cookie with this session id. */
export function withoutCookie(chunks: readonly WriteChunk[], sid: string): readonly WriteChunk[] {
  const first = chunks[0];
  const end = typeof first?.chunk === 'string' ? first.chunk.indexOf(crlf + crlf, skipInterim(first)) : -1;
  if (typeof first?.chunk !== 'string' || end < 0) return chunks;
  const hasId = (line: string): boolean => line.includes(sid) || line.includes(encodeURIComponent(sid));
  const head = first.chunk.slice(0, end).split(crlf);
  const kept = head.filter((line) => !(/^set-cookie:/i.test(line) && hasId(line)));
  return [{ chunk: kept.join(crlf) + first.chunk.slice(end), encoding: first.encoding }, ...chunks.slice(1)];
}

/** Whether the chunks contain only interim (1xx) responses. */
export function isInterim(chunks: readonly WriteChunk[]): boolean {
  return chunks.every((chunk) => skipInterim(chunk) === chunk.chunk.length);
}

const identityLine = /\r\ntransfer-encoding: identity\r/i;

/** Whether only a close can end the body. Node alone leaves that to its keep-alive timeout, which a worker does not have. */
export const endsWithConnection = (response: ServerResponse & { readonly _header?: string | null }): boolean =>
  !response.chunkedEncoding && response.req.method !== 'HEAD' && identityLine.test(response._header ?? '');

/** Whether an upgrade is accepted. */
export const isSwitching = ([first]: readonly WriteChunk[]): boolean =>
  first !== undefined && startOf(first, 0) === 'HTTP/1.1 101';

/** Removes the leading 100 responses of `writeContinue()`. */
function withoutContinue(piece: WriteChunk | undefined): WriteChunk | undefined {
  if (piece === undefined || !startsInterim(piece, 0) || startOf(piece, 0) !== 'HTTP/1.1 100') return piece;
  const end = piece.chunk.indexOf(crlf + crlf);
  if (end < 0) return piece;
  const at = end + 2 * crlf.length;
  const { chunk, encoding } = piece;
  return withoutContinue({ chunk: typeof chunk === 'string' ? chunk.slice(at) : chunk.subarray(at), encoding });
}

function skipInterim(chunk: WriteChunk): number {
  let at = 0;
  while (startsInterim(chunk, at)) {
    const end = chunk.chunk.indexOf(crlf + crlf, at);
    if (end < 0) return at;
    at = end + 2 * crlf.length;
  }
  return at;
}

/** Version and status of the head that begins at `at`. */
const startOf = ({ chunk }: WriteChunk, at: number): string =>
  typeof chunk === 'string' ? chunk.slice(at, at + 12) : chunk.toString('latin1', at, at + 12);

function startsInterim(piece: WriteChunk, at: number): boolean {
  // The first digit of the status is at index 9: `HTTP/1.1 1`.
  const { chunk } = piece;
  if (typeof chunk === 'string' && chunk[at + 9] !== '1') return false;
  const start = startOf(piece, at);
  return start.startsWith('HTTP/1.1 1') && start !== 'HTTP/1.1 101';
}

function splice(piece: WriteChunk, at: number, lines: string): readonly WriteChunk[] {
  const { chunk, encoding } = piece;
  if (typeof chunk === 'string') return [{ chunk: chunk.slice(0, at) + lines + chunk.slice(at), encoding }];
  return [
    { chunk: chunk.subarray(0, at), encoding },
    { chunk: lines, encoding: 'latin1' },
    { chunk: chunk.subarray(at), encoding },
  ];
}

function injectBroken(before: readonly WriteChunk[], broken: readonly WriteChunk[], lines: string): Injected {
  const joined: WriteChunk = { chunk: joinChunks(broken), encoding: 'latin1' };
  const lineEnd = joined.chunk.indexOf('\n');
  if (lineEnd >= 0) return { chunks: [...before, ...splice(joined, lineEnd + 1, lines)], head: true, rest: null };
  if (joined.chunk.length > unbrokenMax) throw new Error('a response head without a line end');
  return { chunks: before, head: false, rest: joined.chunk as Buffer };
}

export function joinChunks(chunks: readonly WriteChunk[]): Buffer {
  const first = chunks[0];
  if (chunks.length === 1 && typeof first?.chunk === 'string') return Buffer.from(first.chunk, first.encoding);
  return Buffer.concat(
    chunks.map(({ chunk, encoding }) => (typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk)),
  );
}
