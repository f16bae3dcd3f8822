import type { IncomingMessage, ServerResponse } from 'node:http';
import { LimpetError } from '@limpet/core';
import { ResponseCookie } from '../cookie/session-cookie.ts';
import { safe } from '../engine/engine.ts';
import { assignError } from '../engine/request-errors.ts';
import { rejectUnsafe } from '../engine/verdict.ts';
import { RequestSession } from '../request/request-session.ts';
import { openReadable } from '../request/schema.ts';
import type { SessionScope } from '../request/session-scope.ts';
import type { Session } from '../request/types.ts';
import { cookieName, currentRuntime, randomRequestId, standaloneEngine } from '../runtime/standalone.ts';
import { findId } from './exchange.ts';
import { refuseRequest } from './refusal.ts';

/**
 * The session of a client for something that is no request of its own: a message of its socket, a job it has begun.
 * `request` is the one that opened the socket. What `use` changes is one write, like that of a request: resolved when it is
 * saved, and taken back when `use` throws. No cookie can follow, so the session cannot begin, end or change its id here.
 *
 * Rejects with LIMPET_NO_SESSION when the client has none or has logged out, and with LIMPET_MOVED when another node has
 * it by now: close the connection then, and the client comes back to that node. With LIMPET_SESSION_SCHEMA when this version of the
 * app cannot read it.
 */
export async function withSession<Result>(
  request: IncomingMessage,
  use: (session: Session) => Result | Promise<Result>,
): Promise<Result> {
  const refuse = (error: LimpetError): void => {
    const res = (Reflect.get(request.socket, '_httpMessage') ?? null) as ServerResponse | null;
    const context = currentRuntime()?.contextOf(request) ?? null;
    refuseRequest({ req: request, res: res?.req === request ? res : null, context, reach: () => safe }, error);
  };
  try {
    return await useSession(request, use, refuse);
  } catch (error) {
    assignError(error, refuse);
    throw error;
  }
}

async function useSession<Result>(
  request: IncomingMessage,
  use: (session: Session) => Result | Promise<Result>,
  refuse: SessionScope['refuse'],
): Promise<Result> {
  const runtime = currentRuntime();
  const engine = runtime?.engine ?? standaloneEngine();
  const known = engine.sealer === undefined ? runtime?.contextOf(request)?.session : undefined;
  const id = known ?? findId(request, engine, cookieName(), runtime?.headerName ?? null);
  if (id === null) throw new LimpetError('LIMPET_NO_SESSION');
  const own = { request: randomRequestId(), keyed: null };
  const leave = (error: unknown): never => {
    engine.close(id, own.request);
    throw error;
  };
  // Nothing tells where the client's latest request was answered.
  engine.doubt?.(id);
  const held = await Promise.resolve(openReadable(engine, id, own.request)).catch(leave);
  if (held === null) return leave(new LimpetError('LIMPET_NO_SESSION'));
  let session: Session | undefined;
  const part = new RequestSession(engine, own, id, held, {
    isHeadSent: () => true,
    makeCookie: () => new ResponseCookie({}),
    show: (shown) => {
      session = shown;
    },
    refuse,
  });
  try {
    engine.touch(held);
    await rejectUnsafe(engine.safe(held, own.request));
    const result = await use(session as unknown as Session);
    await part.save();
    return result;
  } catch (error) {
    await part.reload().catch(() => {});
    throw error;
  } finally {
    part.end();
  }
}
