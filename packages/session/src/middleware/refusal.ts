import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import { type LimpetError, type Outcome, outcomeHeader } from '@limpet/core';
import type { PendingVerdict, SessionRefusal, Verdict } from '../engine/engine.ts';
import { warnOnce } from '../engine/request-errors.ts';
import type { WorkerRequestContext } from '../runtime/runtime.ts';

/** Maps an uncaught session error to the client's response. */
export function refusalBy({ code, status }: LimpetError): SessionRefusal {
  switch (code) {
    case 'LIMPET_SESSION_GONE':
      return { kind: 'gone' };
    case 'LIMPET_OVERTAKEN':
      return { kind: 'overtaken' };
    case 'LIMPET_SESSION_TOO_LARGE':
    case 'LIMPET_SEAL_TOO_LARGE':
    case 'LIMPET_NOT_KEPT':
      return { kind: 'too-large' };
    case 'LIMPET_NODE_FULL':
      return { kind: 'full' };
    case 'LIMPET_SESSION_LOG_FULL':
      return { kind: 'unwritable' };
    case 'LIMPET_SESSION_SCHEMA':
      return { kind: 'unloaded', why: 'schema' };
    case 'LIMPET_DEADLINE':
      return { kind: 'unknown', why: 'deadline' };
    // A 421 would make the balancer retry a request whose handler has already run.
    case 'LIMPET_MOVED':
    case 'LIMPET_HANDED_OVER':
      return { kind: 'unknown', why: 'handed-over' };
    default:
      return { kind: 'refused', status };
  }
}

/** A request whose session has thrown an error that the app has not caught. */
export interface FailedRequest {
  readonly req: IncomingMessage;
  /** Null when it is not known. */
  readonly res: ServerResponse | null;
  readonly context: Partial<WorkerRequestContext> | null;
  /** Commits the request's other changes, as before any response. */
  readonly commit: () => PendingVerdict;
}

/** Responds with the error's status, and warns the operator. */
export function refuseRequest({ req, res, context, commit }: FailedRequest, error: LimpetError): void {
  warnUncaught(error);
  const choose = (verdict: Verdict): SessionRefusal => (verdict.kind === 'safe' ? refusalBy(error) : verdict);
  const verdict = commit();
  const refusal = verdict instanceof Promise ? verdict.then(choose) : choose(verdict);
  if (context?.refuse !== undefined) context.refuse(refusal);
  // An upgrade has no real response object, so the connection is closed instead.
  else if (req.headers.upgrade !== undefined && res?.writableEnded === undefined) req.socket.destroy();
  else if (res !== null) void Promise.resolve(refusal).then((known) => refuseAlone(res, known, error.status));
}

export function warnUncaught({ code, message, stack = '' }: LimpetError): void {
  const warning = `the app has not caught an error of req.session, so its request was refused: ${message}. Catch it where the session is changed`;
  warnOnce(code, warning, /^ {4}at .*/ms.exec(stack)?.[0]);
}

/** How long the rest of a request is read after Limpet has responded to it. */
const unreadMs = 1_000;

/** Discards the rest of a request, and then calls `close`. Closing at once would reset the connection, and the response might be lost. */
export function closeAfterUnread(request: IncomingMessage, close: () => void): void {
  request.resume();
  setTimeout(close, unreadMs).unref();
}

const outcomes: ReadonlySet<string> = new Set<Outcome>(['gone', 'overtaken', 'too-large', 'full']);

/**
 * Responds instead of the app when there is no gate. It writes to the socket, because using `res` would make the app's later calls on it
 * throw.
 */
function refuseAlone(res: ServerResponse, { kind }: SessionRefusal, status: number): void {
  const { socket } = res;
  if (res.writableEnded || res.destroyed) return;
  // Node buffers the head until the first chunk of the body. Once it is sent, the response can only be aborted.
  const isOut = res.headersSent && Reflect.get(res, '_headerSent') !== false;
  if (isOut || socket === null || res.req?.httpVersionMajor !== 1) {
    if (!res.headersSent) res.writeHead(status).end();
    else res.destroy();
    return;
  }
  const outcome = outcomes.has(kind) ? `${outcomeHeader}: ${kind}\r\n` : '';
  const lines = `${outcome}content-length: 0\r\nconnection: close\r\n`;
  socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}\r\n`);
  closeAfterUnread(res.req, () => socket.destroy());
}
