/**
 * `c.get('session')` in Hono, on @hono/node-server:
 *
 *     app.use(limpetSession());
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { LimpetError } from '@limpet/core';
import { enterSession, type Session, type SessionOptions, session } from '@limpet/session';
import type { MiddlewareHandler } from 'hono';

declare module 'hono' {
  interface ContextVariableMap {
    /** The session of this request; undefined once it is destroyed. */
    session: Session;
  }
}

export type { Session, SessionOptions } from '@limpet/session';

/** What @hono/node-server gives to the app. */
interface NodeBindings {
  readonly incoming?: IncomingMessage & { session?: Session };
  readonly outgoing?: ServerResponse;
}

/** Gives every request its session. Options are those of `session()`. */
export function limpetSession(options?: SessionOptions): MiddlewareHandler {
  const enter = session(options);
  return async (c, next) => {
    const { incoming, outgoing } = (c.env ?? {}) as NodeBindings;
    if (incoming === undefined || outgoing === undefined) throw new LimpetError('LIMPET_HONO_SERVER');
    // `regenerate` and `destroy` put another session on the request, and the variable follows.
    let shown = incoming.session;
    Object.defineProperty(incoming, 'session', {
      configurable: true,
      enumerable: true,
      get: () => shown,
      set: (next: Session) => {
        shown = next;
        c.set('session', next);
      },
    });
    await enterSession(enter, incoming, outgoing);
    await next();
  };
}
