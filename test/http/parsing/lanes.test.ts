import { nodeIdAt } from '@limpet/core';
import { afterAll, beforeEach, expect, test } from 'vitest';
import { lingerMs, readAheadBytes } from '../../../packages/balancer/src/limits/limits.ts';
import { spanOf } from '../../support/wait-until.ts';
import { request } from '../rig/duties.ts';
import { idOf, respondWithTarget, responseTo } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';
import { valuesOf } from '../rig/strict-reader.ts';

/** The two lanes on one port: who reads what, and how a connection changes from one to the other. */

let rig: Rig;
beforeEach(async () => {
  await rig?.close();
  rig = await Rig.start({ welcome: { lane: 'fast' } });
});
afterAll(() => rig.close());

const switched = (): number | undefined => rig.cluster.balancer?.lanes?.switched;
const bodies = (client: Awaited<ReturnType<Rig['ask']>>): readonly string[] =>
  client.responses.finals.map(({ body }) => body);

test('serves plain requests in the fast lane and in order, one by one or a hundred at once', async () => {
  const client = await rig.ask(request('/first'));
  client.send(request('/second', ['Content-Length: 2'], 'POST', 'ab'));
  await client.finals(2);
  client.send(Array.from({ length: 100 }, (_, at) => request(`/${at}`)).join(''));
  await client.finals(102);
  expect(bodies(client)).toEqual([
    'GET /first',
    'POST /second',
    ...Array.from({ length: 100 }, (_, at) => `GET /${at}`),
  ]);
  expect(switched()).toBe(0);
  // One is used while the other rests from its last answer.
  expect(rig.upstream.connections.length).toBeLessThanOrEqual(2);
});

test('moves to the careful lane at a chunked request among pipelined ones, and keeps their order', async () => {
  const chunked = request('/chunked', ['Transfer-Encoding: chunked'], 'POST', '2\r\nab\r\n0\r\n\r\n');
  const client = await rig.ask(request('/before') + chunked + request('/after'));
  await client.finals(3);
  expect(bodies(client)).toEqual(['GET /before', 'POST /chunked', 'GET /after']);
  expect(rig.upstream.requests.map(({ body }) => body)).toEqual(['', 'ab', '']);
  expect(switched()).toBe(1);
  client.send(request('/later'));
  await client.finals(4);
  expect(switched()).toBe(1);
});

test('serves a head that arrives in two pieces, and leaves a slow one to the careful lane', async () => {
  const text = request('/halved', ['Content-Length: 4'], 'POST', 'abcd');
  const quick = rig.client();
  quick.methods.push('POST');
  await quick.sendPieces([text.slice(0, 30), text.slice(30)]);
  expect((await quick.finals(1))[0]?.status).toBe(200);
  expect(switched()).toBe(0);
  const slow = rig.client();
  slow.methods.push('POST');
  slow.send(text.slice(0, -1));
  await until(() => switched() === 1);
  slow.send(text.slice(-1));
  expect((await slow.finals(1))[0]?.body).toBe('POST /halved');
});

test('stops reading from a client that pipelines too much, and still serves all its requests', async () => {
  let respond = (): void => {};
  rig.upstream.script = (got, connection) => {
    respond = () => respondWithTarget(got, connection);
  };
  const client = rig.client();
  client.send(request('/held'));
  await until(() => rig.upstream.requests.length === 1);
  const count = 400;
  client.send(request('/next', [`X: ${'x'.repeat(12_000)}`]).repeat(count));
  await until(() => client.socket.writableLength > readAheadBytes);
  rig.upstream.script = respondWithTarget;
  respond();
  await until(() => rig.upstream.requests.length === count + 1);
  expect(client.socket.writableLength).toBe(0);
});

test.each(['GET', 'POST'])('closes the connection to the worker when the client of a %s leaves', async (method) => {
  rig.upstream.script = () => {};
  const client = rig.client();
  client.send(request('/held', [], method));
  await until(() => rig.upstream.requests.length === 1);
  client.socket.resetAndDestroy();
  await until(() => rig.upstream.connections[0]?.isClosed === true);
  rig.upstream.script = respondWithTarget;
  expect((await rig.ask(request('/next'))).response?.status).toBe(200);
});

test.each(['fast', 'careful'] as const)(
  'responds to a client that has half-closed in the %s lane, and then closes',
  async (lane) => {
    await rig.close();
    rig = await Rig.start({ welcome: { lane } });
    const client = rig.client();
    client.methods.push('GET');
    client.socket.allowHalfOpen = true;
    client.socket.end(request('/half'));
    await client.closed();
    expect(client.responses.finals.map(({ body }) => body)).toEqual(['GET /half']);
  },
);

test('holds the worker back while the client does not read its response', async () => {
  const [pieces, piece] = [24, 'x'.repeat(1024 * 1024)];
  const head = (id: string) =>
    `HTTP/1.1 200 OK\r\nlimpet-request: ${id}\r\nContent-Length: ${pieces * piece.length}\r\n\r\n`;
  rig.upstream.script = (got, connection) => {
    connection.send(head(idOf(got)));
    for (let at = 0; at < pieces; at++) connection.send(piece);
  };
  const client = rig.client();
  client.socket.pause();
  client.send(request('/large'));
  await until(() => rig.upstream.requests.length === 1);
  const [connection] = rig.upstream.connections;
  // It stands still with much of the answer still there.
  for (let [still, left] = [0, 0]; still < 20;) {
    await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    const now = connection?.socket.writableLength ?? 0;
    still = now === left ? still + 1 : 0;
    left = now;
  }
  expect(connection?.socket.writableLength).toBeGreaterThan(8 * piece.length);
  client.socket.resume();
  await until(() => client.text.length > pieces * piece.length);
  expect(connection?.socket.writableLength).toBe(0);
});

test("delivers all of a connection's large last response to a client that reads it late", async () => {
  const large = 'x'.repeat(16 * 1024 * 1024);
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, large));
  const client = rig.client();
  client.socket.pause();
  client.send(request('/large', ['Connection: close']));
  await until(() => rig.upstream.requests.length === 1);
  await spanOf(lingerMs + 500);
  client.socket.resume();
  await client.closed();
  expect(client.text.length).toBeGreaterThan(large.length);
});

test('uses another connection after the worker has closed an idle one', async () => {
  await rig.ask(request('/first'));
  const [connection] = rig.upstream.connections;
  connection?.socket.destroy();
  await until(() => connection?.isClosed === true);
  expect((await rig.ask(request('/second', [], 'POST'))).response?.body).toBe('POST /second');
});

test('reads nothing in the fast lane if the careful lane is configured', async () => {
  await rig.close();
  rig = await Rig.start({ welcome: { lane: 'careful' } });
  await rig.ask(request('/first'));
  expect(rig.cluster.balancer?.lanes).toEqual({ connections: 0, switched: 0 });
});

test("finds each user's own session in heads of equal length on one connection, and none for a forged id", async () => {
  const [one = '', other = ''] = [1, 2].map(() => rig.cluster.sessionAt(nodeIdAt(1)));
  const forged = `${one.slice(0, -1)}${one.endsWith('A') ? 'B' : 'A'}`;
  const client = rig.client();
  const sent = [one, one, other, one, forged, forged, one].map((id) => request('/', [`Cookie: JSESSIONID=${id}`]));
  client.send(sent.join('') + request('/'));
  await client.finals(8);
  const sessions = rig.upstream.requests.map(({ fields }) => valuesOf(fields, 'limpet-session').join());
  expect(sessions).toEqual([one, one, other, one, '', '', one, '']);
  expect([one === other, new Set(rig.upstream.requests.map(idOf)).size, switched()]).toEqual([false, 8, 0]);
});

test('responds to thousands of pipelined requests that each end at once', async () => {
  await rig.close();
  rig = await Rig.start({ welcome: { lane: 'fast', hasNodes: false } });
  const client = rig.client();
  client.send('GET / HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(2_399) + request('/', ['Connection: close']));
  await client.closed();
  expect([client.text.match(/HTTP\/1\.1 404/g)?.length, rig.failures]).toEqual([2_400, []]);
});

test.each(['fast', 'careful'] as const)(
  'refuses a pipelined request for its head if its body is faulty too, in the %s lane',
  async (lane) => {
    await rig.close();
    rig = await Rig.start({ welcome: { lane } });
    const client = await rig.ask(
      `${request('/first')}POST / HTTP/2.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n`,
    );
    expect((await client.finals(2)).map(({ status }) => status)).toEqual([200, 505]);
  },
);
