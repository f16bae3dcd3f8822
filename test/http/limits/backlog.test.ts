import { get as getPlain } from 'node:http';
import { get as getSecure } from 'node:https';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AcceptFirst } from '../../../packages/balancer/src/limits/accept-first.ts';
import { setBacklogMs, takeBacklogMs } from '../../../packages/balancer/src/limits/backlog-waits.ts';
import { NodeQueue } from '../../../packages/balancer/src/upstream/node-queue.ts';
import { ask, connectHttp2, http2Welcome } from '../rig/http2-rig.ts';
import { Rig, type RigOptions } from '../rig/rig.ts';

/** The tests of `AcceptFirst` measure a wait in the port's backlog, and those of `WaitingLine` order by it. This is the way between them. */

const overHttp1 =
  (get: typeof getSecure) =>
  (port: number): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const options = { port, host: '127.0.0.1', agent: false, rejectUnauthorized: false };
      get(options, (response) => resolve(response.resume().statusCode)).on('error', reject);
    });

async function overHttp2(port: number): Promise<unknown> {
  const session = connectHttp2(port);
  const { status } = await ask(session, { ':path': '/' });
  session.destroy();
  return status;
}

test.each<[string, NonNullable<RigOptions['welcome']>, (port: number) => Promise<unknown>]>([
  ['in the fast lane', { lane: 'auto' }, overHttp1(getPlain)],
  ['in the careful lane', { lane: 'careful' }, overHttp1(getPlain)],
  ['with TLS', { tls: http2Welcome.tls }, overHttp1(getSecure)],
  ['with HTTP/2', http2Welcome, overHttp2],
])("the node's queue learns how long a request's connection has waited to be accepted, %s", async (_, welcome, get) => {
  const rig = await Rig.start({ welcome });
  onTestFinished(() => rig.close());
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(AcceptFirst.prototype, 'accepted').mockImplementation((connection) => setBacklogMs(connection, 500));
  const waitsMs: number[] = [];
  const { enter } = NodeQueue.prototype;
  vi.spyOn(NodeQueue.prototype, 'enter').mockImplementation(function (this: NodeQueue, ticket) {
    waitsMs.push(takeBacklogMs(ticket.request.down.connection ?? {}));
    enter.call(this, ticket);
  });
  expect([await get(rig.port), waitsMs]).toEqual([200, [500]]);
});
