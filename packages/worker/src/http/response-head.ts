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
  const told = verdict === null ? '' : `${internalHeaders.verdict}: ${verdict}\r\n`;
  const length = status === 204 ? '' : 'content-length: 0\r\n';
  return `HTTP/1.1 ${status} ${reasons[status]}\r\n${lines}${told}${length}${keep ? '' : 'connection: close\r\n'}\r\n`;
}

const crlf = '\r\n';
/** The most bytes buffered while waiting for the end of a status line that the app writes in parts. */
const unbrokenMax = 16_384;

/** The result of `injectLines`. `head` is true if the chunks contain the final status line. */
export interface Injected {
  readonly pieces: readonly WriteChunk[];
  readonly head: boolean;
  /** An incomplete status line, to be prepended to the next write. */
  readonly rest: Buffer | null;
}

/**
 * Inserts `lines` after the first final status line (101 counts as final). 102 and 103 pass unchanged. A 100 is dropped, because the
 * balancer has sent its own and would treat this one as an invalid response. Works on bytes, so the app's ServerResponse never shows a
 * header that the app did not set.
 */
export function injectLines(pieces: readonly WriteChunk[], lines: string): Injected {
  const out: WriteChunk[] = [];
  for (let at = 0; at < pieces.length; at++) {
    const piece = withoutContinue(pieces[at]);
    if (piece === undefined || piece.chunk.length === 0) continue;
    const headAt = skipInterim(piece);
    if (headAt === piece.chunk.length) {
      out.push(piece);
      continue;
    }
    const lineEnd = piece.chunk.indexOf(crlf, headAt);
    if (lineEnd < 0) return injectBroken([...out], [piece, ...pieces.slice(at + 1)], lines);
    const spliced = splice(piece, lineEnd + crlf.length, lines);
    for (const one of spliced) out.push(one);
    for (at += 1; at < pieces.length; at++) out.push(pieces[at] as WriteChunk);
    return { pieces: out, head: true, rest: null };
  }
  return { pieces: out, head: false, rest: null };
}

const cacheLine = new RegExp(`^(?:cache-control|${sharedCacheHeaders.join('|')}):`, 'i');

const anyCookie = /set-cookie: /i;

const setsCookie = (head: string, name: string): boolean =>
  anyCookie.test(head) && head.toLowerCase().includes(`set-cookie: ${name.toLowerCase()}`);

/**
 * Keeps a response that sets the session cookie out of shared caches, which the app's own session middleware does not do. `lines` are the
 * headers that Limpet is going to add.
 */
export function markPrivate(
  pieces: readonly WriteChunk[],
  cookieName: string | undefined,
  lines: string,
): readonly WriteChunk[] {
  const first = pieces[0];
  if (cookieName === undefined || typeof first?.chunk !== 'string') return pieces;
  const end = first.chunk.indexOf(crlf + crlf, skipInterim(first));
  if (end < 0 || !(setsCookie(first.chunk.slice(0, end), cookieName) || setsCookie(lines, cookieName))) return pieces;
  const head = first.chunk.slice(0, end).split(crlf);
  const control = head.filter((line) => /^cache-control:/i.test(line)).map((line) => line.slice(line.indexOf(':') + 1));
  const kept = head.filter((line) => !cacheLine.test(line));
  const chunk = [...kept, `Cache-Control: ${forOneUser(control.join())}`].join(crlf) + first.chunk.slice(end);
  return [{ chunk, encoding: first.encoding }, ...pieces.slice(1)];
}

/** Whether the chunks contain only interim (1xx) responses. */
export function isInterim(pieces: readonly WriteChunk[]): boolean {
  return pieces.every((piece) => skipInterim(piece) === piece.chunk.length);
}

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

function skipInterim(piece: WriteChunk): number {
  let at = 0;
  while (startsInterim(piece, at)) {
    const end = piece.chunk.indexOf(crlf + crlf, at);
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
  const lineEnd = joined.chunk.indexOf(crlf);
  if (lineEnd >= 0)
    return { pieces: [...before, ...splice(joined, lineEnd + crlf.length, lines)], head: true, rest: null };
  if (joined.chunk.length > unbrokenMax) throw new Error('a response head without a line end');
  return { pieces: before, head: false, rest: joined.chunk as Buffer };
}

export function joinChunks(pieces: readonly WriteChunk[]): Buffer {
  const first = pieces[0];
  if (pieces.length === 1 && typeof first?.chunk === 'string') return Buffer.from(first.chunk, first.encoding);
  return Buffer.concat(
    pieces.map(({ chunk, encoding }) => (typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk)),
  );
}
