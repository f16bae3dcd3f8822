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

describe('heads', () => {
  test('head: of exactly the limit: served; one byte more, in a header or in the target: 431', async () => {
    await start({ headBytes: 2_000, cookieBytes: 2_000 });
    const filled = (bytes: number) => `${get}X:${'a'.repeat(bytes - `${get}X:\r\n\r\n`.length)}\r\n\r\n`;
    expect(filled(2_000)).toHaveLength(2_000);
    // The blank behind `Host:` is one that does not count.
    expect(await served(filled(2_001))).toBe(200);
    expect((await refusal(rig, filled(2_002))).status).toBe(431);
    expect((await refusal(rig, filled(2_001).replace('/', '/x'))).status).toBe(431);
    expect((await refusal(rig, filled(200_000))).status).toBe(431);
  });

  test('header lines: exactly the limit: all of them reach the app; one more: 431', async () => {
    await start({ headerLines: 10 });
    const many = (count: number) =>
      `${get}${Array.from({ length: count - 1 }, (_, at) => `X-${at}: 1\r\n`).join('')}\r\n`;
    expect(await served(many(10))).toBe(200);
    expect(rig.upstream.bytes).toContain('\r\nX-8: 1\r\n');
    expect((await refusal(rig, many(11))).status).toBe(431);
    expect((await refusal(rig, many(3_000))).status).toBe(431);
  });

  test('cookies: exactly the limit, in one line or several: served; one byte more: 431', async () => {
    await start({ cookieBytes: 300 });
    const cookies = (...values: readonly string[]) => `${get}${values.map((one) => `Cookie: ${one}\r\n`).join('')}\r\n`;
    expect(await served(cookies('a'.repeat(300)))).toBe(200);
    expect(await served(cookies('a'.repeat(150), 'b'.repeat(148)))).toBe(200);
    expect((await refusal(rig, cookies('a'.repeat(301)))).status).toBe(431);
    expect((await refusal(rig, cookies('a'.repeat(150), 'b'.repeat(149)))).status).toBe(431);
  });

  test('target: exactly the limit: served; one byte more: 414', async () => {
    await start({ targetBytes: 100 });
    expect(await served(request(`/${'x'.repeat(99)}`))).toBe(200);
    expect((await refusal(rig, request(`/${'x'.repeat(100)}`))).status).toBe(414);
  });

  test('a head that drips: 408 when its time is over, and the connection is closed', async () => {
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

  test('the rest of a head, or of a whole request, behind the 408 for it: the request is not run', async () => {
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

  test('new limits while it runs: hold for the next connections, and times for those that are open', async () => {
    await start({ firstByteMs: 3_600_000 });
    expect(await served(request('/', ['X: y'.repeat(500)]))).toBe(200);
    const silent = rig.client();
    await until(() => !silent.socket.connecting);
    const clientLimits = { ...clientLimitsDefault, headBytes: 1_024, firstByteMs: 100 };
    rig.cluster.tell({ ...rig.cluster.welcome, clientLimits });
    await silent.closed();
    expect((await refusal(rig, request('/', ['X: y'.repeat(500)]))).status).toBe(431);
  });

  test('a connection on which nothing comes: closed without a byte', async () => {
    await start({ firstByteMs: 200 });
    const silent = rig.client();
    await silent.closed();
    expect(silent.text).toBe('');
  });

  test('a connection on which nothing comes, and no time for the first byte: closed by the time of the head, without a byte', async () => {
    await start({ headTimeMs: 200 });
    const silent = rig.client();
    await silent.closed();
    expect(silent.text).toBe('');
  });
});

describe('bodies', () => {
  const length = (bytes: number, path = '/') => request(path, [`Content-Length: ${bytes}`], 'POST', 'x'.repeat(bytes));
  const chunked = (...parts: readonly string[]) =>
    request('/', ['Transfer-Encoding: chunked'], 'POST', chunks(...parts));

  test('body: exactly the limit: served; one byte more, by length or in chunks: 413', async () => {
    await start({ bodyBytes: 100 });
    expect(await served(length(100))).toBe(200);
    expect(await served(chunked('x'.repeat(60), 'y'.repeat(40)))).toBe(200);
    expect((await refusal(rig, length(101))).status).toBe(413);
    expect((await refusal(rig, chunked('x'.repeat(60), 'y'.repeat(41)))).status).toBe(413);
  });

  test('body above the limit, announced with Expect: 413 instead of the 100', async () => {
    await start({ bodyBytes: 100 });
    const text = request('/', ['Content-Length: 101', 'Expect: 100-continue'], 'POST');
    const { text: got } = await rig.ask(text);
    expect(got).toMatch(/^HTTP\/1\.1 413 /);
    expect(rig.upstream.bytes).toBe('');
  });

  test('a long body, exactly the limit: served; one byte more by length: 413; in chunks: 413, and never whole upstream', async () => {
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

  test('a body that drips: 408 when it is behind its rate, and the connection is closed', async () => {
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
  ])('the rest of a body, %s, behind the 408 for it: the request is not run', async (_, bytes, first, rest) => {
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

  test('a body that the node does not take: nobody is cut off for it', async () => {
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

describe('sessions', () => {
  test('requests of a session: as many as the limit run; one more waits, then 429, and the connection is kept; others are served', async () => {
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

describe('connections', () => {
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
    'connections %s: exactly the limit: served; one more: %o %i, closed; when one is closed, the next is served',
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

  test('connections of an address that many clients share: not counted for it', async () => {
    await start({ addressConnections: 2 });
    expect(await open(4)).toHaveLength(4);
  });

  test('connections of a trusted proxy: not counted for it', async () => {
    const clientLimits = { ...clientLimitsDefault, addressConnections: 2, sharedAddresses: [] };
    rig = await Rig.start({ welcome: { clientLimits, trustProxy: ['127.0.0.1'] } });
    expect(await open(4)).toHaveLength(4);
  });

  test('a client that reads nothing of its answer, while requests wait for a connection to its node: it is cut off early', async () => {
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
