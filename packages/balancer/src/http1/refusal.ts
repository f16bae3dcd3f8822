import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import type { ErrorCode } from '@limpet/core';
import { InputTimeout } from '@limpet/system';
import { lingeringClose } from '../connection/closing.ts';
import { runGuarded } from '../connection/exceptions.ts';
import { pageWithHeaders, type WithResponseHeaders } from '../http/configured-headers.ts';
import { formatPage, renderPage, type SitePages } from '../http/page.ts';
import { lastPipelined } from './pipelining.ts';

export interface RefusalOptions extends WithResponseHeaders {
  /** Fills the page's text. */
  readonly what?: string;
  readonly isHead?: boolean;
  /** The request's `Accept`, if its head has been read. */
  readonly accept?: string | undefined;
  readonly sitePages?: SitePages | null | undefined;
  /** Seconds. */
  readonly retryAfter?: number;
}

/** Writes an error page directly to the socket, and closes it. */
export function refuseBytes(socket: Duplex, code: ErrorCode, options: RefusalOptions = {}): void {
  // Node gives nothing of a head that is too large. Its usual cause is a browser's cookies, or a link.
  const assumed = code === 'LIMPET_HEADERS_TOO_LARGE' || code === 'LIMPET_TARGET_TOO_LONG' ? 'text/html' : '';
  const { what = '', isHead = false, accept = assumed, ...rest } = options;
  const page = renderPage(code, { accept, detail: { what, method: what }, ...rest });
  lingeringClose(socket, formatPage(pageWithHeaders(page, options, socket instanceof TLSSocket), isHead));
}

const broken = new WeakSet<Duplex>();

/** Stops parsing the connection. After the responses to all complete requests, sends an error page and closes it. */
export function abortConnection(
  socket: Duplex,
  code: ErrorCode,
  options: Pick<RefusalOptions, 'what' | 'sitePages' | 'responseHeaders'> = {},
): void {
  // Node repeats the error for every further chunk.
  if (broken.has(socket)) return;
  broken.add(socket);
  ignore(socket);
  const refuse = (request: IncomingMessage | null): void =>
    refuseBytes(socket, code, {
      what: 'the request cannot be read',
      ...options,
      ...(request && { isHead: request.method === 'HEAD', accept: request.headers.accept ?? '' }),
    });
  const turn = lastPipelined(socket);
  if (turn === null) {
    refuse(null);
    return;
  }
  turn.breakOff(() => {
    // Whether the error is in this request, rather than in the bytes after it.
    const isIts = !turn.request.complete;
    if (!isIts || !turn.response.headersSent) refuse(isIts ? turn.request : null);
    // After a head that was served, the bytes of a page would be read as part of that response.
    else if (!turn.down.finishLingering()) socket.destroy();
  });
}

/** How long the refusal of a head waits for the end of the line that has made it too large. */
const lineEndMs = 500;
const requestLineEnd = /HTTP\/1\.[01]\r$/;

/**
 * Stops parsing a head that is too large, and calls back at the end of the line that has exceeded the limit. Node does not say which line
 * that is, and its start is gone, but a request line ends with the version. `rest`: the received bytes that the parser has not taken.
 */
export function afterLongLine(socket: Duplex, rest: Buffer, refuse: (isRequestLine: boolean) => void): void {
  if (broken.has(socket)) return;
  ignore(socket);
  let tail = '';
  const finish = (): void => {
    timer.clear();
    socket.off('data', read);
    if (!broken.has(socket) && socket.writable) refuse(requestLineEnd.test(tail));
  };
  const read = (chunk: Buffer): void => {
    const end = chunk.indexOf('\n');
    tail = (tail + chunk.toString('latin1', 0, end < 0 ? chunk.length : end)).slice(-'HTTP/1.1\r'.length);
    if (end >= 0) finish();
  };
  const timer = new InputTimeout(() => runGuarded(socket, finish), lineEndMs).unref();
  socket.on('data', read).prependOnceListener('end', finish);
  read(rest);
}

/**
 * Detaches Node's parser and discards further input. Otherwise a timed-out request could still complete and run, although its client was
 * told that it may send it again.
 */
function ignore(socket: Duplex): void {
  const listeners = socket.listeners('data') as ((chunk: Buffer) => void)[];
  // Adding a 'data' listener makes Node's server stop reading the socket natively.
  socket.on('data', () => {});
  for (const listener of listeners) socket.off('data', listener);
}

/** Bytes behind a request with `close` are ignored: the connection ends with its response. */
export function ignoreRest(socket: Duplex): void {
  if (broken.has(socket)) return;
  broken.add(socket);
  lastPipelined(socket)?.end(() => socket.end());
}
