import type { ServerResponse } from 'node:http';
import {
  forOneUser,
  internalHeaders,
  type RequestId,
  sharedCacheHeaders,
  type View,
  type WorkerVerdict,
} from '@limpet/core';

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

/** Added while the event loop is busy, which is one of the facts of an overload. */
export const busyLine = `${internalHeaders.busy}: 1\r\n`;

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

/** An empty response that Limpet sends instead of the app's. It closes the connection. */
export function limpetResponse(status: LimpetStatus, lines: string, verdict: WorkerVerdict | 'ended' | null): string {
  const reported = verdict === null ? '' : `${internalHeaders.verdict}: ${verdict}\r\n`;
  const length = status === 204 ? '' : 'content-length: 0\r\n';
  return `HTTP/1.1 ${status} ${reasons[status]}\r\n${lines}${reported}${length}connection: close\r\n\r\n`;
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

/** Inserts `line` as the last one of the final head. Null if the first chunk does not hold that whole head. */
export function appendLine([first, ...rest]: readonly WriteChunk[], line: string): readonly WriteChunk[] | null {
  const end = first?.chunk.indexOf(crlf + crlf, skipInterim(first)) ?? -1;
  return first === undefined || end < 0 ? null : [...splice(first, end + crlf.length, line), ...rest];
}

const cacheLine = new RegExp(`^(?:cache-control|${sharedCacheHeaders.join('|')}):`, 'i');

const anyCookie = /set-cookie: /i;

/** The session's `cookieName` is read only for a head that sets a cookie, because finding it may take a look at the caching headers. */
function setsCookie(head: string, session: { readonly cookieName?: string | undefined }): boolean {
  const name = anyCookie.test(head) ? session.cookieName : undefined;
  return name !== undefined && head.toLowerCase().includes(`set-cookie: ${name.toLowerCase()}`);
}

/**
 * Keeps a response that sets the session cookie out of shared caches, which the app's own session middleware does not do. `cookieLine`:
 * a cookie that Limpet is going to add, or empty.
 */
export function markPrivate(
  chunks: readonly WriteChunk[],
  session: { readonly cookieName?: string | undefined },
  cookieLine: string,
): readonly WriteChunk[] {
  const first = chunks[0];
  if (typeof first?.chunk !== 'string') return chunks;
  const end = first.chunk.indexOf(crlf + crlf, skipInterim(first));
  if (end < 0 || (cookieLine === '' && !setsCookie(first.chunk.slice(0, end), session))) return chunks;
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
