/**
 * `ctx.session` in Koa:
 *
 *     app.use(limpetSession());
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { enterSession, refuseUncaught, type Session, type SessionOptions, session } from '@limpet/session';
import type { Middleware } from 'koa';

declare module 'koa' {
  // Every context of @types/koa, which is for Koa 2 and 3, has this interface.
  interface ExtendableContext {
    /** The session of this request; undefined once it is destroyed. */
    readonly session: Session;
  }
  // Every context of Koa 4's own types has this one.
  interface DefaultContext extends Pick<ExtendableContext, 'session'> {}
}

export type { Session, SessionOptions } from '@limpet/session';

/** Gives every request its session. Options are those of `session()`. */
export function limpetSession(options?: SessionOptions): Middleware {
  const enter = session(options);
  return async (ctx, next) => {
    await enterSession(enter, ctx.req as IncomingMessage, ctx.res as ServerResponse);
    Object.defineProperty(ctx, 'session', {
      configurable: true,
      enumerable: true,
      get: () => (ctx.req as IncomingMessage & { session: Session }).session,
    });
    try {
      await next();
    } catch (error) {
      // Once the headers are sent, Koa before 4 neither reports an error to the client nor ends the response.
      if (ctx.headerSent) refuseUncaught(error);
      throw error;
    }
  };
}
