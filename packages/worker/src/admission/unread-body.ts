import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { replayBytesMax } from '@limpet/core';
import { containError } from '@limpet/session';
import { InputTimeout, keepRequestBody } from '@limpet/system';

const checkMs = 250;
/** How long a body may lie unread if the app has refused it, or has no listener for it. Many clients read a response only after their upload. */
const unwantedMs = 500;
/** Node's own server lets any other body lie for its `keepAliveTimeout` and this much more. */
const keepAliveSlackMs = 1_000;
/** The longest pause while the worker stops. The app may never read on, and its `server.close()` would wait for the connection. */
const pausedAtStopMs = 6_000;
/** These throw once a response has begun. */
const headMethods = ['writeHead', 'setHeader', 'setHeaders', 'appendHeader', 'removeHeader'] as const;

/** What the app does with a body that still arrives after its response. */
interface BodyUse {
  readonly status: number;
  /** The request has a listener for its data. */
  readonly hasReader: boolean;
  /** How long the app has left the body unread. */
  readonly unreadMs: number;
  /** The `keepAliveTimeout` of the app's server; 0: no limit. */
  readonly keepAliveMs: number;
  readonly isStopping: boolean;
}

/** Whether the worker ends the connection, so that the balancer discards the rest of the body. */
function isAbandoned({ status, hasReader, unreadMs, keepAliveMs, isStopping }: BodyUse): boolean {
  if (!hasReader && status >= 300) return true;
  if (!hasReader || status >= 400) return unreadMs >= unwantedMs;
  if (isStopping && unreadMs >= pausedAtStopMs) return true;
  return keepAliveMs > 0 && unreadMs >= keepAliveMs + keepAliveSlackMs;
}

const hasReader = (req: IncomingMessage): boolean => req.listenerCount('data') + req.listenerCount('readable') > 0;

/** Call when the response finishes, before Node's own listener. An app that has begun to read the body may read on. */
export function keepBodyIfRead(req: IncomingMessage): void {
  if (req.readableDidRead && hasReader(req)) keepRequestBody(req);
}

/**
 * Follows a body that is incomplete when its response has been sent, and calls `onOver` when the app has read it, or never will. Node no
 * longer watches such a request, so the app would get no event for a cut. `socket`: the connection from the balancer.
 */
export function followUnreadBody(
  req: IncomingMessage,
  res: ServerResponse,
  socket: Socket,
  { keepAliveMs, isStopping }: { readonly keepAliveMs: number; isStopping(): boolean },
  onOver: () => void,
): void {
  // The balancer may have sent a small body whole, and then sends its next request on this connection.
  const isSmall = Number(req.headers['content-length']) <= replayBytesMax;
  if (isSmall) readWithoutBackpressure(req, socket);
  let takenBytes = 0;
  let unreadMs = 0;
  let isGivenUp = false;
  const end = (): void => {
    timer.clear();
    req.off('close', end);
    socket.off('close', onClose);
    onOver();
  };
  const onClose = (): void => {
    if (req.complete) return;
    end();
    // An app that has refused a body expects its client to stop, and its listener for errors may try to respond again.
    if (res.statusCode < (isGivenUp ? 400 : 300) && (hasReader(req) || !req.readableFlowing)) failAtEnd(req, res);
  };
  const check = (): void => {
    const use = { status: res.statusCode, hasReader: hasReader(req), unreadMs, keepAliveMs, isStopping: isStopping() };
    if (!isAbandoned(use)) return;
    isGivenUp = true;
    if (req.complete) end();
    else if (!isSmall) socket.destroy();
  };
  const timer = new InputTimeout(() => {
    // Once the body is complete, further bytes are the next request's.
    const taken = (req.complete ? 0 : socket.bytesRead) - req.readableLength;
    unreadMs = req.readableLength > 0 && taken === takenBytes ? unreadMs + checkMs : 0;
    takenBytes = taken;
    timer.refresh();
    check();
  }, checkMs).unref();
  req.once('close', end);
  socket.once('close', onClose);
  check();
}

/**
 * The app gets what has arrived, and the error only when it asks for more. One that never reads on has lost nothing. Node alone raises no
 * such error, so it must not end an app that does not catch it, or that catches it and responds once more.
 */
function failAtEnd(req: IncomingMessage, res: ServerResponse): void {
  const error = Object.assign(new Error('aborted'), { code: 'ECONNRESET' });
  containError(error, () =>
    process.stdout.write('limpet: an upload was aborted after its response, and the app has not caught that error\n'),
  );
  const fail = (): void => {
    for (const name of headMethods) Object.assign(res, { [name]: () => res });
    req.destroy(error);
  };
  const { read } = req;
  req.read = (bytes) => {
    const chunk = read.call(req, bytes);
    if (chunk === null && bytes !== 0) fail();
    return chunk;
  };
  if (req.readableLength === 0 && (req.readableFlowing || req.listenerCount('readable') > 0)) fail();
}

function readWithoutBackpressure(req: IncomingMessage, socket: Socket): void {
  const { push } = req;
  req.push = (chunk, encoding) => push.call(req, chunk, encoding) || true;
  socket.resume();
}
