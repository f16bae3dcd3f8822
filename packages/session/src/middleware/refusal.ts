import { type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import { type LimpetError, type Outcome, outcomeHeader } from '@limpet/core';
import type { SessionRefusal, Verdict } from '../engine/engine.ts';
import type { PendingVerdict } from '../engine/verdict.ts';
import type { WorkerRequestContext } from '../runtime/context.ts';

/** What `error`, thrown by a session and not caught by the app, says to the client of its request. */
function refusalBy({ code, status }: LimpetError): SessionRefusal {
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
    // 421 would have the request run again elsewhere, and its handler was at work.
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
  /** Commits what else the request has changed, as before any answer. */
  readonly reach: () => PendingVerdict;
}

/** Answers the request with the status of the error, and warns the operator once for each kind of error. */
export function refuseRequest({ req, res, context, reach }: FailedRequest, error: LimpetError): void {
  warnUncaught(error);
  const choose = (reached: Verdict): SessionRefusal => (reached.kind === 'safe' ? refusalBy(error) : reached);
  const reached = reach();
  const refusal = reached instanceof Promise ? reached.then(choose) : choose(reached);
  if (context?.refuse !== undefined) context.refuse(refusal);
  // What stands for the response of an upgrade is none: its client learns by the end of the connection.
  else if (req.headers.upgrade !== undefined && res?.writableEnded === undefined) req.socket.destroy();
  else if (res !== null) void Promise.resolve(refusal).then((known) => refuseAlone(res, known, error.status));
}

const told = new Set<string>();

/** Says it once for each kind of error: an app that does it does it with many requests. */
export function warnUncaught({ code, message, stack = '' }: LimpetError): void {
  if (told.has(code)) return;
  told.add(code);
  process.emitWarning(
    `the app has not caught an error of req.session, so its request was refused: ${message}. Catch it where the session is changed`,
    { code, detail: stack.slice(stack.indexOf('\n    at ') + 1) },
  );
}

/** How long a connection that has been answered may still bring the rest of its request. */
const unreadMs = 1_000;

const outcomes: ReadonlySet<string> = new Set<Outcome>(['gone', 'overtaken', 'too-large', 'full']);

/**
 * Answers without the app where no gate holds its answer. The bytes go to the connection and not by `res`: the app does not know of them,
 * and what it still does with its response must not fail.
 */
function refuseAlone(res: ServerResponse, { kind }: SessionRefusal, status: number): void {
  const { socket } = res;
  if (res.writableEnded || res.destroyed) return;
  // Node holds a head back until the first piece of a body; once it is out, the answer must look incomplete.
  const isOut = res.headersSent && Reflect.get(res, '_headerSent') !== false;
  if (isOut || socket === null || res.req?.httpVersionMajor !== 1) {
    if (!res.headersSent) res.writeHead(status).end();
    else res.destroy();
    return;
  }
  const outcome = outcomes.has(kind) ? `${outcomeHeader}: ${kind}\r\n` : '';
  const lines = `${outcome}content-length: 0\r\nconnection: close\r\n`;
  socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n${lines}\r\n`);
  // Closing with part of the request unread resets the connection, and the client might never read the answer.
  res.req.resume();
  setTimeout(() => socket.destroy(), unreadMs).unref();
}
