import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { Duplex } from 'node:stream';
import { createServer, connect as secure } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { CrashSuspects } from '@limpet/core';
import { afterEach, expect, test } from 'vitest';
import { SendQueues } from '../connection/send-queues.ts';
import { ChunkedBodies } from '../http/chunked-bodies.ts';
import { BodyBufferLimit } from '../http/request-body.ts';
import {
  ConnectionBudget,
  CrashQuarantine,
  OpenCounter,
  RetryBudget,
  Semaphore,
  SessionRequests,
} from '../limits/concurrency.ts';
import { ClientRefusals } from '../log/log.ts';
import { Pools } from '../pools/pools.ts';
import { ClusterState } from '../state/cluster-state.ts';
import { AccessLog } from '../telemetry/access-log.ts';
import { Traffic } from '../telemetry/traffic.ts';
import { NodeConnectionTable } from '../upstream/upstream-connections.ts';
import { Http2Listener } from './http2-listener.ts';

const fixture = (name: string): Buffer =>
  readFileSync(fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url)));

const closing: (() => unknown)[] = [];
afterEach(() => {
  for (const close of closing.splice(0).reverse()) close();
});

/** A listener that TLS connections are given to as their handshakes end. */
async function start(): Promise<{ readonly front: Http2Listener; readonly port: number; readonly served: string[] }> {
  const served: string[] = [];
  const log = { debug: () => {}, warn: () => {}, error: () => {} };
  const front = new Http2Listener(
    {
      cluster: new ClusterState(() => {}),
      upstreams: new NodeConnectionTable('/nowhere'),
      reportReset: () => {},
      moveUser: () => false,
      isCrowded: () => false,
      eventStreams: new Set(),
      polls: new Set(),
      refusals: new ClientRefusals({ warn: () => {} }),
      suspects: new CrashSuspects(),
      quarantine: new CrashQuarantine(),
      retries: new RetryBudget(),
      sessions: new SessionRequests(),
      bodies: new BodyBufferLimit(0),
      chunkedBodies: new ChunkedBodies(0),
      pools: new Pools(log, { reports: () => {}, pins: () => false }),
      tunnels: new Semaphore(0),
      budget: new ConnectionBudget(),
      responses: new OpenCounter(),
      log,
      traffic: new Traffic(),
      accessLog: new AccessLog(log),
    },
    new SendQueues(),
  );
  const serve = front.serve.bind(front);
  front.serve = (request) => {
    served.push('a request');
    return serve(request);
  };
  const pair = { cert: fixture('one.cert.pem'), key: fixture('one.key.pem') };
  const server = createServer({ ...pair, ALPNProtocols: ['h2'] }, (socket) => {
    socket.on('error', () => {});
    front.accept(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  closing.push(
    () => server.close(),
    () => front.destroy(),
  );
  return { front, served, port: (server.address() as AddressInfo).port };
}

test('serves the first request of a connection whose handshake ends after the drain has begun, and then sends GOAWAY', async () => {
  const { front, port, served } = await start();
  const plain = connect(port, '127.0.0.1');
  closing.push(() => plain.destroy());
  await new Promise((resolve) => plain.once('connect', resolve));
  front.drain();
  const socket = secure({ socket: plain, ALPNProtocols: ['h2'], rejectUnauthorized: false });
  const session = connectHttp2('https://127.0.0.1', { createConnection: () => socket });
  session.on('error', () => {});
  const told = new Promise((resolve) => session.once('goaway', (code, lastStream) => resolve([code, lastStream])));
  const stream = session.request({ ':authority': 'a', ':path': '/' });
  const status = await new Promise((resolve) => stream.once('response', (fields) => resolve(fields[':status'])));
  expect([status, served, await told]).toEqual([503, ['a request'], [0, 1]]);
});

test('serves a connection until the drain begins, and then sends GOAWAY', async () => {
  const { front, port, served } = await start();
  const session = connectHttp2(`https://127.0.0.1:${port}`, { rejectUnauthorized: false });
  session.on('error', () => {});
  const stream = session.request({ ':authority': 'a', ':path': '/' });
  const status = await new Promise((resolve) => stream.once('response', (fields) => resolve(fields[':status'])));
  expect([status, served]).toEqual([503, ['a request']]);
  const told = new Promise((resolve) => session.once('goaway', (code, lastStream) => resolve([code, lastStream])));
  front.drain();
  expect(await told).toEqual([0, 1]);
});

test('leaves nothing of a request on its closed stream', async () => {
  const { port } = await start();
  const { promise: created, resolve } = Promise.withResolvers<unknown>();
  subscribe('http2.server.stream.created', resolve);
  closing.push(() => unsubscribe('http2.server.stream.created', resolve));
  const session = connectHttp2(`https://127.0.0.1:${port}`, { rejectUnauthorized: false }).on('error', () => {});
  session.request({ ':authority': 'a', ':path': '/', ':method': 'POST' }).end('a body').resume();
  const { stream } = (await created) as { readonly stream: Duplex };
  await once(stream, 'close');
  const { emit, push } = Duplex.prototype;
  expect([stream.eventNames(), stream.emit, stream.push]).toEqual([['error'], emit, push]);
});
