import type { IncomingMessage, ServerResponse } from 'node:http';
import { LimpetError } from '@limpet/core';
import { ResponseCookie } from '../cookie/session-cookie.ts';
import { rejectUnsafe, safe } from '../engine/engine.ts';
import { assignError, refuseInRoom } from '../engine/request-errors.ts';
import type { SessionScope } from '../request/facade.ts';
import { assertReadable, isReadable } from '../request/hidden-attributes.ts';
import { RequestSession } from '../request/request-session.ts';
import type { Session } from '../request/types.ts';
import { cookieName, currentEngine, currentRuntime, randomRequestId } from '../runtime/runtime.ts';
import { findId } from './middleware.ts';
import { refuseRequest } from './refusal.ts';

/**
 * Uses a client's session outside a request, such as for a WebSocket message or a job. `request` is the one that opened the socket. The
 * changes of `use` are one commit: the promise resolves when it is stored, and they are rolled back if `use` throws. No cookie can be sent,
 * so the session cannot be created, destroyed or given a new id.
 *
 * Rejects with LIMPET_NO_SESSION if the client has none or has logged out, and with LIMPET_SESSION_SCHEMA if this version of the app cannot
 * read it. On LIMPET_MOVED, close the connection, so that the client reconnects to the session's new node.
 */
export async function withSession<Result>(
  request: IncomingMessage,
  use: (session: Session) => Result | Promise<Result>,
): Promise<Result> {
  const refuse = (error: LimpetError): void => {
    const res = (Reflect.get(request.socket, '_httpMessage') ?? null) as ServerResponse | null;
    const context = currentRuntime()?.contextOf(request) ?? null;
    refuseRequest({ req: request, res: res?.req === request ? res : null, context, commit: () => safe }, error);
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
  const engine = currentEngine();
  const context = engine.sealer === undefined ? runtime?.contextOf(request) : undefined;
  if (context?.isInRoom) throw refuseInRoom();
  const id = context?.session ?? findId(request, engine, cookieName(), runtime?.headerName ?? null);
  if (id === null) throw new LimpetError('LIMPET_NO_SESSION');
  const own = { request: randomRequestId(), keyed: null };
  const leave = (error: unknown): never => {
    engine.close(id, own.request);
    throw error;
  };
  // Another process may have served the client's latest request.
  engine.doubt?.(id);
  const handle = await Promise.resolve(engine.open(id, own.request, undefined, isReadable)).catch(leave);
  if (handle === null) return leave(new LimpetError('LIMPET_NO_SESSION'));
  let session: Session | undefined;
  const requestSession = new RequestSession(engine, own, id, handle, {
    isHeadSent: () => true,
    makeCookie: () => new ResponseCookie({}),
    show: (shown) => {
      session = shown;
    },
    refuse,
  });
  try {
    assertReadable(handle);
    engine.touch(handle);
    await rejectUnsafe(engine.safe(handle, own.request));
    const result = await use(session as unknown as Session);
    await requestSession.save();
    return result;
  } catch (error) {
    await requestSession.reload().catch(() => {});
    throw error;
  } finally {
    requestSession.end();
  }
}
