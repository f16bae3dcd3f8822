import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { type ErrorCode, LimpetError, sipKey } from '@limpet/core';
import { afterEach, expect, test } from 'vitest';
import type { SessionHandle } from '../engine/engine.ts';
import { nextRequest } from '../engine/engine-compliance.test-suite.ts';
import { MemoryEngine } from '../engine/memory-engine.ts';
import { contract, runtimeSymbol, version, type WorkerRequestContext } from '../runtime/runtime.ts';
import { markBegun, session } from './middleware.ts';

afterEach(() => {
  Reflect.deleteProperty(globalThis, runtimeSymbol);
});

/** A request at `session()` whose session is being loaded. `handled`: what `next` was called with. */
function arrive({ isOver = false, isOfSocket = false } = {}) {
  const memory = new MemoryEngine({ macKeys: [sipKey(new Uint8Array(16))], idleMs: 60_000, absoluteMs: 600_000 });
  let loaded: (held: SessionHandle | null) => void = () => {};
  let failed: (error: unknown) => void = () => {};
  const opening = new Promise<SessionHandle | null>((resolve, reject) => {
    loaded = resolve;
    failed = reject;
  });
  const closed: unknown[][] = [];
  const engine = new Proxy(memory, {
    get: (_, name) => {
      if (name === 'open') return () => opening;
      if (name === 'close') return (...what: unknown[]) => closed.push(what);
      const value: unknown = Reflect.get(memory, name);
      return typeof value === 'function' ? value.bind(memory) : value;
    },
  });
  const context: WorkerRequestContext = {
    request: nextRequest(),
    session: memory.mint(null),
    keyed: null,
    waitLeftMs: 1_000,
    participant: null,
    isOver,
  };
  const runtime = { contract, version, path: 'worker', node: 'n1', engine, cookieName: 'limpet', headerName: null };
  Object.assign(globalThis, {
    [runtimeSymbol]: {
      ...runtime,
      noteSessions() {},
      contextOf: () => context,
      placement: () => null,
      diedAgoMs: () => null,
    },
  });
  const req = new IncomingMessage(new Socket());
  const handled: unknown[] = [];
  if (isOfSocket) req.headers.upgrade = 'websocket';
  const res = isOfSocket ? ({} as ServerResponse) : new ServerResponse(req);
  session()(req, res, (error) => handled.push(error));
  return { req, context, handled, loaded, failed, closed };
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('skips the handler and closes the session when the client leaves during the load', async () => {
  const { context, handled, loaded } = arrive();
  // The connection ends, and admission closes the session.
  context.isOver = true;
  loaded(null);
  await turn();
  expect(handled).toEqual([]);
  expect(context.participant).toBeNull();
});

test('closes the session again when the client had left before the middleware ran', async () => {
  const { context, handled, loaded, closed } = arrive({ isOver: true });
  loaded(null);
  await turn();
  expect([handled, context.participant, closed]).toEqual([[], null, [[context.session, context.request]]]);
});

test('gives an upgraded socket its session until it closes', async () => {
  const { req, context, handled, loaded, closed } = arrive({ isOver: true, isOfSocket: true });
  loaded(null);
  await turn();
  expect([handled, closed]).toEqual([[undefined], []]);
  // One listener, which goes with the socket.
  expect(req.socket.listenerCount('close')).toBe(1);
  expect(context.participant).not.toBeNull();
});

const causes: readonly (readonly [ErrorCode, string])[] = [
  ['LIMPET_MOVED', 'moved'],
  ['LIMPET_DEADLINE', 'deadline'],
];
test.each(causes)('reports %s during the load to the app, and does not send its response', async (code, why) => {
  const { context, handled, failed } = arrive();
  const error = new LimpetError(code, { ms: 1_000, what: 'the session could not be loaded' });
  failed(error);
  await turn();
  expect(handled).toEqual([error]);
  expect(context.participant?.reach(null)).toEqual({ kind: 'unloaded', why });
});

test.each([
  ['LIMPET_MOVED', 'handed-over'],
  ['LIMPET_DEADLINE', 'deadline'],
] as const)('never reports a request as not executed after %s in a handler that had begun', async (code, why) => {
  const { req, context, failed } = arrive();
  markBegun(req);
  failed(new LimpetError(code, { ms: 1_000, what: 'the session could not be loaded' }));
  await turn();
  expect(context.participant?.reach(null)).toEqual({ kind: 'unknown', why });
});
