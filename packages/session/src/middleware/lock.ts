import type { ServerResponse } from 'node:http';
import { LimpetError } from '@limpet/core';
import { queueMicrotask } from '../engine/deferral.ts';
import type { SessionHandle } from '../engine/engine.ts';
import { assignError, inOneLine } from '../engine/request-errors.ts';
import { currentRuntime } from '../runtime/runtime.ts';
import { requestSessionOf, type SessionMiddleware } from './middleware.ts';
import { refuseRequest } from './refusal.ts';
import { lingerMs, onHead } from './response.ts';

/** How long a request waits for the lock outside a cluster. */
export const waitMsDefault = 10_000;
/** Requests of one session that wait for one lock: as many as `--session-requests` lets in by default. */
export const waitersMax = 1_024;

type LockWaiter = () => void;

/**
 * Lets only one request per session at a time into a route: `app.post('/transfer', lock(), …)`, after `session()`. Each call creates a
 * separate lock, which several routes may share. The lock is released when the response ends or starts streaming. It does not protect
 * values that earlier middleware has read.
 *
 * A request that waits too long fails with LIMPET_ROUTE_LOCKED (503). A request without a session does not wait.
 */
export function lock(): SessionMiddleware {
  /** The queue of each session that holds the lock. */
  const inside = new WeakMap<SessionHandle, LockWaiter[]>();
  return (req, res, next) => {
    const session = requestSessionOf(req);
    if (session === null) {
      next(
        new LimpetError('LIMPET_SESSION_OPTION', { problems: 'lock() is mounted before it: mount session() first' }),
      );
      return;
    }
    const handle = session.handle();
    // A WebSocket's request never ends, so it would hold the lock forever.
    if (handle === null || (req as { upgrade?: boolean }).upgrade === true) return next();
    const leave = (): void => {
      const waiter = inside.get(handle)?.shift();
      if (waiter === undefined) inside.delete(handle);
      else waiter();
    };
    const enter = (): void => {
      onceOver(res, leave);
      next();
    };
    const waiters = inside.get(handle);
    if (waiters === undefined) {
      inside.set(handle, []);
      return enter();
    }
    const context = currentRuntime()?.contextOf(req) ?? null;
    const waitMs = context?.waitLeftMs ?? waitMsDefault;
    const refuse = (): void => {
      const locked = new LimpetError('LIMPET_ROUTE_LOCKED', { ms: Math.round(waitMs) });
      assignError(locked, (error) =>
        refuseRequest({ req, res, context, commit: () => session.commit(null, true) }, error),
      );
      next(inOneLine(locked));
    };
    if (waiters.length >= waitersMax) return refuse();
    const from = performance.now();
    const waiter = (): void => {
      clearTimeout(timer);
      if (context !== null) context.waitLeftMs -= performance.now() - from;
      // Skip the handler if the client has disconnected while waiting.
      if (res.destroyed) leave();
      else enter();
    };
    const timer = setTimeout(() => {
      waiters.splice(waiters.indexOf(waiter), 1);
      refuse();
    }, waitMs);
    waiters.push(waiter);
  };
}

/** Calls `over` once: when the response ends, when it starts streaming, or `lingerMs` after the client has disconnected. */
function onceOver(res: ServerResponse, over: () => void): void {
  let isOver = false;
  const finish = (): void => {
    if (isOver) return;
    isOver = true;
    // Deferred, so that an error of the next handler is not thrown from this response's `end()`.
    queueMicrotask(over);
  };
  // Deferred, so that an `end()` that writes the head completes first.
  onHead(res, () => {
    queueMicrotask(finish);
    return { setCookie: null, headers: [], status: null };
  });
  const end = res.end;
  function endLocked(this: ServerResponse, ...args: unknown[]): unknown {
    const result = Reflect.apply(end, this, args);
    finish();
    return result;
  }
  res.end = endLocked as typeof res.end;
  const linger = (): void => {
    if (!isOver) setTimeout(finish, lingerMs).unref();
  };
  // A response that is already closed emits no further `close`.
  if (res.closed) linger();
  else res.once('close', linger);
}
