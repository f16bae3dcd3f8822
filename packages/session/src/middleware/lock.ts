import type { ServerResponse } from 'node:http';
import { LimpetError } from '@limpet/core';
import type { SessionHandle } from '../engine/engine.ts';
import { assignError } from '../engine/request-errors.ts';
import { currentRuntime } from '../runtime/standalone.ts';
import { requestSessionOf, type SessionMiddleware } from './middleware.ts';
import { refuseRequest } from './refusal.ts';
import { lingerMs } from './response-end.ts';
import { onHead } from './response-head.ts';

/** How long a request waits for its turn when no cluster says otherwise, in milliseconds. */
const waitMsDefault = 10_000;
/** Requests of one session that wait for one lock. */
export const waitersMax = 100;

type LockWaiter = () => void;

/**
 * Lets one request of a session at a time into the routes it stands in front of: `app.post('/transfer', lock(), …)`, behind
 * `session()`. Each call makes a lock of its own; one shared by several routes covers them together. It ends when the
 * response does, or when a stream has begun, and it covers what is read of the session behind it, not before. A request whose turn does
 * not come in time fails with LIMPET_ROUTE_LOCKED (503); one without a session does not wait.
 */
export function lock(): SessionMiddleware {
  /** Who waits for each session that is in the route. */
  const inside = new WeakMap<SessionHandle, LockWaiter[]>();
  return (req, res, next) => {
    const session = requestSessionOf(req);
    if (session === null) {
      next(
        new LimpetError('LIMPET_SESSION_OPTION', { problems: 'lock() stands in front of it: mount session() first' }),
      );
      return;
    }
    const held = session.held();
    // A WebSocket's request has no end: it would keep everybody else out.
    if (held === null || (req as { upgrade?: boolean }).upgrade === true) return next();
    const leave = (): void => {
      const waiter = inside.get(held)?.shift();
      if (waiter === undefined) inside.delete(held);
      else waiter();
    };
    const enter = (): void => {
      onceOver(res, leave);
      next();
    };
    const waiters = inside.get(held);
    if (waiters === undefined) {
      inside.set(held, []);
      return enter();
    }
    const context = currentRuntime()?.contextOf(req) ?? null;
    const waitMs = context?.waitLeftMs ?? waitMsDefault;
    const refuse = (): void => {
      const locked = new LimpetError('LIMPET_ROUTE_LOCKED', { ms: Math.round(waitMs) });
      assignError(locked, (error) =>
        refuseRequest({ req, res, context, reach: () => session.reach(null, true) }, error),
      );
      next(locked);
    };
    if (waiters.length >= waitersMax) return refuse();
    const from = performance.now();
    const waiter = (): void => {
      clearTimeout(timer);
      if (context !== null) context.waitLeftMs -= performance.now() - from;
      // Its client has left: nothing of it has begun, and nothing need.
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

/** Calls back once: when the answer has been given whole, when a piece of a longer one has, or some time after the client has left. */
function onceOver(res: ServerResponse, over: () => void): void {
  let isOver = false;
  const finish = (): void => {
    if (isOver) return;
    isOver = true;
    // Not within the call that ended this answer: what the next one throws is not that one's.
    queueMicrotask(over);
  };
  // An answer that is whole has ended, and committed, before anything else runs.
  onHead(res, () => {
    queueMicrotask(finish);
    return { setCookie: null, headers: [], status: null };
  });
  const end = res.end;
  res.end = function (this: ServerResponse, ...args: unknown[]) {
    const result = Reflect.apply(end, this, args);
    finish();
    return result;
  } as typeof res.end;
  const linger = (): void => {
    if (!isOver) setTimeout(finish, lingerMs).unref();
  };
  // Nobody would tell of a client that has left before.
  if (res.closed) linger();
  else res.once('close', linger);
}
