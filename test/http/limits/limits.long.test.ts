import { type ClientLimits, clientLimitsDefault } from '@limpet/config';
import { nodeIdAt } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { refusal, request, statusOf } from '../rig/duties.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { type RawClient, Rig, until } from '../rig/rig.ts';

/** The beginning of a body is awaited before its request is forwarded. */
const readFirst = 'Idempotency-Key: a';

/** What clients may send and take: each limit is met exactly, and passed by one. A refusal has sent nothing upstream. */

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const start = async (limits: Partial<ClientLimits>): Promise<void> => {
  rig = await Rig.start({ welcome: { clientLimits: { ...clientLimitsDefault, ...limits } } });
};

const served = (text: string): Promise<number> => statusOf(rig, text);

const get = 'GET / HTTP/1.1\r\nHost: a\r\n';
const chunks = (...parts: readonly string[]): string =>
  `${parts.map((part) => `${part.length.toString(16)}\r\n${part}\r\n`).join('')}0\r\n\r\n`;

describe('for request heads, the balancer', () => {
  test('serves a head of exactly the limit, and gives 431 for one more byte in a header or the target', async () => {
    await start({ headBytes: 2_000, cookieBytes: 2_000 });
    const filled = (bytes: number) => `${get}X:${'a'.repeat(bytes - `${get}X:\r\n\r\n`.length)}\r\n\r\n`;
    expect(filled(2_000)).toHaveLength(2_000);
    // The blank behind `Host:` is one that does not count.
    expect(await served(filled(2_001))).toBe(200);
    expect((await refusal(rig, filled(2_002))).status).toBe(431);
    expect((await refusal(rig, filled(2_001).replace('/', '/x'))).status).toBe(431);
    expect((await refusal(rig, filled(200_000))).status).toBe(431);
  });

  test('forwards the maximum of header lines, and gives 431 for one more', async () => {
    await start({ headerLines: 10 });
    const many = (count: number) =>
      `${get}${Array.from({ length: count - 1 }, (_, at) => `X-${at}: 1\r\n`).join('')}\r\n`;
    expect(await served(many(10))).toBe(200);
    expect(rig.upstream.bytes).toContain('\r\nX-8: 1\r\n');
    expect((await refusal(rig, many(11))).status).toBe(431);
    expect((await refusal(rig, many(3_000))).status).toBe(431);
  });

  test('serves cookies of exactly the limit, in one line or several, and gives 431 for one byte more', async () => {
    await start({ cookieBytes: 300 });
    const cookies = (...values: readonly string[]) => `${get}${values.map((one) => `Cookie: ${one}\r\n`).join('')}\r\n`;
    expect(await served(cookies('a'.repeat(300)))).toBe(200);
    expect(await served(cookies('a'.repeat(150), 'b'.repeat(148)))).toBe(200);
    expect((await refusal(rig, cookies('a'.repeat(301)))).status).toBe(431);
    expect((await refusal(rig, cookies('a'.repeat(150), 'b'.repeat(149)))).status).toBe(431);
  });

  test('serves a target of exactly the limit, and gives 414 for one byte more', async () => {
    await start({ targetBytes: 100 });
    expect(await served(request(`/${'x'.repeat(99)}`))).toBe(200);
    expect((await refusal(rig, request(`/${'x'.repeat(100)}`))).status).toBe(414);
  });

  test('gives 408 for a slow head when its time is over, and closes the connection', async () => {
    await start({ headTimeMs: 300 });
    const before = rig.upstream.bytes;
    const first = rig.client();
    first.send('GET / HTTP/1.1\r\nHost: a\r\nX-');
    const later = await rig.ask(request('/'));
    const seen = rig.upstream.bytes;
    later.send('GET /later HTTP/1.1\r\n');
    await Promise.all([first.closed(), later.closed()]);
    expect(first.text).toMatch(/^HTTP\/1\.1 408 /);
    expect(later.responses.finals.map(({ status }) => status)).toEqual([200, 408]);
    expect([before, rig.upstream.bytes]).toEqual(['', seen]);
  });

  test('does not run a request whose rest arrives after its 408', async () => {
    await start({ headTimeMs: 200, requestTimeMs: 400 });
    const late = [
      ['GET /head HTTP/1.1\r\nHost: a\r\n', '\r\n'],
      [request('/whole', ['Content-Length: 2', readFirst], 'POST', 'x'), 'y'],
    ] as const;
    for (const [first, rest] of late) {
      const client = rig.client();
      client.socket.allowHalfOpen = true;
      client.send(first);
      await until(() => client.text !== '');
      expect(client.text).toMatch(/^HTTP\/1\.1 408 /);
      client.send(rest);
    }
    for (let time = 0; time < 20; time++) await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    expect(rig.upstream.bytes).toBe('');
  });

  test('applies changed limits to new connections, and changed times also to open ones', async () => {
    await start({ firstByteMs: 3_600_000 });
    expect(await served(request('/', ['X: y'.repeat(500)]))).toBe(200);
    const silent = rig.client();
    await until(() => !silent.socket.connecting);
    const clientLimits = { ...clientLimitsDefault, headBytes: 1_024, firstByteMs: 100 };
    rig.cluster.tell({ ...rig.cluster.welcome, clientLimits });
    await silent.closed();
    expect((await refusal(rig, request('/', ['X: y'.repeat(500)]))).status).toBe(431);
  });

  test('closes a silent connection without a response', async () => {
    await start({ firstByteMs: 200 });
    const silent = rig.client();
    await silent.closed();
    expect(silent.text).toBe('');
  });

  test('closes a silent connection at the timeout for heads if the first byte has no timeout', async () => {
    await start({ headTimeMs: 200 });
    const silent = rig.client();
    await silent.closed();
    expect(silent.text).toBe('');
  });
});

describe('for request bodies, the balancer', () => {
  const length = (bytes: number, path = '/') => request(path, [`Content-Length: ${bytes}`], 'POST', 'x'.repeat(bytes));
  const chunked = (...parts: readonly string[]) =>
    request('/', ['Transfer-Encoding: chunked'], 'POST', chunks(...parts));

  test('serves a body of exactly the limit, and gives 413 for one byte more, by length or in chunks', async () => {
    await start({ bodyBytes: 100 });
    expect(await served(length(100))).toBe(200);
    expect(await served(chunked('x'.repeat(60), 'y'.repeat(40)))).toBe(200);
    expect((await refusal(rig, length(101))).status).toBe(413);
    expect((await refusal(rig, chunked('x'.repeat(60), 'y'.repeat(41)))).status).toBe(413);
  });

  test('sends 413 instead of 100 if Expect announces too large a body', async () => {
    await start({ bodyBytes: 100 });
    const text = request('/', ['Content-Length: 101', 'Expect: 100-continue'], 'POST');
    const { text: got } = await rig.ask(text);
    expect(got).toMatch(/^HTTP\/1\.1 413 /);
    expect(rig.upstream.bytes).toBe('');
  });

  test('serves a long body of exactly the limit, and gives 413 for one byte more without forwarding all of it', async () => {
    await start({ bodyBytes: 100_000 });
    const piece = 'x'.repeat(50_000);
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, String(got.body.length)));
    expect((await rig.ask(chunked(piece, piece))).response?.body).toBe('100000');
    expect((await refusal(rig, length(100_001))).status).toBe(413);
    const whole = rig.upstream.requests.length;
    const { response } = await rig.ask(chunked(piece, `${piece}x`));
    expect([response?.status, rig.upstream.requests.length]).toEqual([413, whole]);
    await until(() => rig.upstream.connections.every((one) => one.isClosed || !one.isMidway));
  });

  test('gives 408 for a body below the minimum rate, and closes the connection', async () => {
    await start({ bodyRate: 1_000, bodyGraceMs: 200 });
    const client = rig.client();
    client.send(request('/', ['Content-Length: 100000', readFirst], 'POST', 'x'));
    await client.closed();
    expect(client.text).toMatch(/^HTTP\/1\.1 408 /);
    expect(rig.upstream.bytes).toBe('');
  });

  test.each([
    ['of which no worker has anything', 4, 'xy', 'zz'],
    ['whose beginning a worker has', 200_000, 'x'.repeat(100_000), 'x'.repeat(100_000)],
  ])('does not run a request whose body ends after its 408: %s', async (_, bytes, first, rest) => {
    await start({ bodyRate: 1_000, bodyGraceMs: 200 });
    const client = rig.client();
    client.socket.allowHalfOpen = true;
    client.send(request('/', [`Content-Length: ${bytes}`], 'POST', first));
    await until(() => client.text !== '');
    expect(client.text).toMatch(/^HTTP\/1\.1 408 /);
    client.send(rest);
    await until(() => client.socket.writableLength === 0);
    await until(() => rig.upstream.connections.every((one) => one.isClosed || !one.isMidway));
    for (let time = 0; time < 20; time++) await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    expect(rig.upstream.requests).toEqual([]);
  });

  test('does not cut a client whose body the node does not read', async () => {
    await start({ bodyRate: 1_000_000_000, bodyGraceMs: 100 });
    const client = rig.client();
    client.methods.push('POST');
    // Held back until the worker has admitted it.
    let admit = () => {};
    rig.upstream.onBytes = (connection) => {
      admit = () => connection.send('HTTP/1.1 102 Processing\r\n\r\n');
      rig.upstream.onBytes = () => {};
    };
    client.send(request('/', ['Content-Length: 200000'], 'POST', 'x'.repeat(200_000)));
    await until(() => rig.upstream.bytes.includes('limpet-admit'));
    // Silent for longer than it could be behind: looked at ten times within its grace.
    const drip = rig.client();
    drip.send(request('/drip', ['Content-Length: 10', readFirst], 'POST', 'x'));
    await drip.closed();
    expect(drip.text).toMatch(/^HTTP\/1\.1 408 /);
    admit();
    expect((await client.finals(1))[0]?.status).toBe(200);
  });
});

describe('for sessions, the balancer', () => {
  test('lets a request above the limit wait, then gives it 429 and keeps its connection, and serves other sessions', async () => {
    const clientLimits = { ...clientLimitsDefault, sessionRequests: 3 };
    rig = await Rig.start({ welcome: { clientLimits, deadlineMs: 200 } });
    const session = rig.cluster.sessionAt(nodeIdAt(1));
    const cookie = `Cookie: JSESSIONID=${session}`;
    const held: (() => void)[] = [];
    rig.upstream.script = (got, connection) => {
      const respond = () => connection.send(responseTo(got, got.target));
      if (got.target === '/held') held.push(respond);
      else respond();
    };
    const clients: RawClient[] = [];
    for (let at = 0; at < 3; at++) {
      const client = rig.client();
      client.methods.push('GET', 'GET');
      client.send(request('/held', [cookie]));
      clients.push(client);
    }
    await until(() => held.length === 3);
    const before = rig.upstream.bytes;
    const fourth = await rig.ask(request('/fourth', [cookie]));
    expect([fourth.response?.status, rig.upstream.bytes]).toEqual([429, before]);
    expect(fourth.text).toMatch(/\r\nRetry-After: 1\r\n/i);
    expect(await served(request('/other'))).toBe(200);
    held[0]?.();
    await clients[0]?.finals(1);
    fourth.methods.push('GET');
    fourth.send(request('/again', [cookie]));
    expect((await fourth.finals(2)).map(({ status }) => status)).toEqual([429, 200]);
    for (const respond of held.slice(1)) respond();
    for (const client of clients) expect((await client.finals(1))[0]?.status).toBe(200);
  });
});

describe('for connections, the balancer', () => {
  /** Connections that are known to be open: each has been served. */
  async function open(count: number): Promise<RawClient[]> {
    const clients: RawClient[] = [];
    for (let at = 0; at < count; at++) {
      clients.push(await rig.ask(request(`/${at}`)));
      expect(clients.at(-1)?.responses.finals[0]?.status).toBe(200);
    }
    return clients;
  }

  test.each([
    ['of one address', { addressConnections: 5, sharedAddresses: [] }, 429],
    ['of all', { connections: 5 }, 503],
  ])(
    'limits the connections %s by %o, refuses one more with %i, and serves the next when one has closed',
    async (_, limits, status) => {
      await start(limits);
      const clients = await open(5);
      const sixth = await rig.ask(request('/sixth'));
      await sixth.closed();
      expect([sixth.response?.status, rig.upstream.requests.length]).toEqual([status, 5]);
      expect(sixth.text).toMatch(/\r\nConnection: close\r\n/);
      clients[0]?.socket.destroy();
      // The closing is heard of a moment later.
      let seventh = await rig.ask(request('/seventh'));
      while (seventh.response?.status === status) seventh = await rig.ask(request('/seventh'));
      expect(seventh.response?.status).toBe(200);
      for (const client of clients.slice(1)) expect(client.isClosed).toBe(false);
    },
  );

  test('does not apply the limit per address to a shared address', async () => {
    await start({ addressConnections: 2 });
    expect(await open(4)).toHaveLength(4);
  });

  test('does not apply the limit per address to a trusted proxy', async () => {
    const clientLimits = { ...clientLimitsDefault, addressConnections: 2, sharedAddresses: [] };
    rig = await Rig.start({ welcome: { clientLimits, trustProxy: ['127.0.0.1'] } });
    expect(await open(4)).toHaveLength(4);
  });

  test('cuts a client that reads nothing early, if other requests wait for a connection to its node', async () => {
    const connectionsMax = 20;
    const clientLimits = { ...clientLimitsDefault, writeStallMs: 3_600_000 };
    rig = await Rig.start({ welcome: { clientLimits }, bounds: { connections: connectionsMax } });
    const held: (() => void)[] = [];
    rig.upstream.script = (got, connection) => {
      if (got.target === '/held') held.push(() => connection.send(responseTo(got, 'held')));
      else connection.send(responseTo(got, 'x'.repeat(64 * 1024 * 1024)));
    };
    const stalled = rig.client();
    stalled.send(request('/large'));
    await until(() => stalled.text !== '');
    stalled.socket.pause();
    const [connection] = rig.upstream.connections;
    const waiting = Array.from({ length: connectionsMax }, () => {
      const client = rig.client();
      client.methods.push('GET');
      client.send(request('/held'));
      return client;
    });
    await until(() => held.length === connectionsMax - 1);
    expect(connection?.isClosed).toBe(false);
    // The last one gets the place of the one that was cut off.
    await until(() => held.length === connectionsMax);
    expect(connection?.isClosed).toBe(true);
    for (const respond of held) respond();
    for (const client of waiting) expect((await client.finals(1))[0]?.status).toBe(200);
  });
});
