import type { Duplex } from 'node:stream';
import type { ErrorCode } from '@limpet/core';
import { lingeringClose } from '../connection/lingering-close.ts';
import { formatPage, renderPage } from '../http/page.ts';
import { lastPipelined } from './pipelining.ts';

export interface RefusalOptions {
  /** Fills the page's text. */
  readonly what?: string;
  readonly isHead?: boolean;
  /** Seconds. */
  readonly retryAfter?: number;
}

/** Sends a page of ours on a connection whose requests nobody serves (any more), and closes it. */
export function refuseBytes(socket: Duplex, code: ErrorCode, options: RefusalOptions = {}): void {
  const { what = '', isHead = false, retryAfter } = options;
  const page = renderPage(code, { accept: '', detail: { what, method: what }, ...(retryAfter && { retryAfter }) });
  lingeringClose(socket, formatPage(page, isHead));
}

/** Connections that were broken off. */
const broken = new WeakSet<Duplex>();

/** What comes on this connection is not read any further: it ends with a page once everything that came whole before is answered. */
export function abortConnection(socket: Duplex, code: ErrorCode, what = 'the request cannot be read'): void {
  // Node tells again with every further piece of what it cannot read.
  if (broken.has(socket)) return;
  broken.add(socket);
  ignore(socket);
  const refuse = (isHead: boolean) => refuseBytes(socket, code, { what, isHead });
  const turn = lastPipelined(socket);
  if (turn === null) {
    refuse(false);
    return;
  }
  turn.breakOff(() => {
    // Of its own bytes, or of what came after it.
    const isIts = !turn.request.complete;
    if (!isIts || !turn.response.headersSent) refuse(isIts && turn.request.method === 'HEAD');
    // After a head that was served, the bytes of a page would be read as part of that answer.
    else if (!turn.down.finishLingering()) socket.destroy();
  });
}

/**
 * Takes a connection away from Node's parser, and throws away what comes. It would read on, and make a whole request of what was
 * refused for coming too late: one that runs although its client was told that it may send it again.
 */
function ignore(socket: Duplex): void {
  const listeners = socket.listeners('data') as ((chunk: Buffer) => void)[];
  // A listener of somebody else's is what makes Node's server read its connection natively no more.
  socket.on('data', () => {});
  for (const listener of listeners) socket.off('data', listener);
}

/** Bytes behind a request with `close` are ignored: the connection ends with its answer. */
export function ignoreRest(socket: Duplex): void {
  if (broken.has(socket)) return;
  broken.add(socket);
  lastPipelined(socket)?.end(() => socket.end());
}
