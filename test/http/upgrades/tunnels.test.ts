import { clientLimitsDefault } from '@limpet/config';
import { nodeIdAt } from '@limpet/core';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { handshakeTimeoutMs } from '../../../packages/balancer/src/limits/limits.ts';
import { request } from '../rig/duties.ts';
import { respondWithTarget } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';
import { ended, handshake, opened, openTunnel, pour, standstill, switching, type Tunnel } from '../rig/upgrades.ts';

/** What becomes of a WebSocket between its 101 and its end: bytes as they are, both ways, and each side's end is the other's. */

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterEach(() => {
  vi.useRealTimers();
  rig.upstream.forget();
});
afterAll(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

/** Every byte value, and what would be a request or an answer in another place. */
const odd =
  Array.from({ length: 256 }, (_, at) => String.fromCharCode(at)).join('') +
  request('/smuggled') +
  'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n';

/** What has come behind the 101. */
const heard = ({ client }: Tunnel): string => client.text.slice(opened.length);

describe('a tunnel', () => {
  test('carries any bytes both ways unchanged', async () => {
    const tunnel = await openTunnel(rig);
    const before = rig.upstream.requests.length;
    tunnel.client.send(odd.repeat(3));
    tunnel.worker.send(odd.repeat(2));
    await until(() => tunnel.worker.rest.length >= odd.length * 3 && heard(tunnel).length >= odd.length * 2);
    expect([tunnel.worker.rest, heard(tunnel)]).toEqual([odd.repeat(3), odd.repeat(2)]);
    expect(rig.upstream.requests).toHaveLength(before);
  });

  const flood = odd.repeat(30_000);
  test.each(['client', 'worker'] as const)(
    'holds the sender back while the %s reads slowly, and loses no byte',
    async (slow) => {
      const tunnel = await openTunnel(rig);
      const [from, to] = slow === 'client' ? [tunnel.worker, tunnel.client] : [tunnel.client, tunnel.worker];
      to.socket.pause();
      const poured = pour(from, flood);
      await standstill(rig, poured);
      expect(poured.taken).toBeLessThan(flood.length);
      to.socket.resume();
      const arrived = (): string => (slow === 'client' ? heard(tunnel) : tunnel.worker.rest);
      await until(() => arrived().length >= flood.length);
      expect(arrived() === flood).toBe(true);
    },
  );
});

describe('a tunnel that ends', () => {
  test("passes the client's half-close on after its last byte, and still carries the worker's bytes", async () => {
    const tunnel = await openTunnel(rig);
    tunnel.client.socket.end('last words', 'latin1');
    await ended(tunnel.worker);
    expect(tunnel.worker.rest).toBe('last words');
    tunnel.worker.send('and an answer');
    await until(() => heard(tunnel) === 'and an answer');
    expect(tunnel.client.isClosed).toBe(false);
    tunnel.worker.socket.end(' to it', 'latin1');
    await tunnel.client.closed();
    expect(heard(tunnel)).toBe('and an answer to it');
    await until(() => tunnel.worker.isClosed);
  });

  test("passes the worker's half-close on after its last byte, and still carries the client's bytes", async () => {
    const tunnel = await openTunnel(rig);
    tunnel.worker.socket.end('last words', 'latin1');
    await ended(tunnel.client);
    expect(heard(tunnel)).toBe('last words');
    tunnel.client.send('and an answer');
    await until(() => tunnel.worker.rest === 'and an answer');
    expect(tunnel.worker.isClosed).toBe(false);
    tunnel.client.socket.end(' to it', 'latin1');
    await until(() => tunnel.worker.isClosed);
    expect(tunnel.worker.rest).toBe('and an answer to it');
    await tunnel.client.closed();
  });

  test('delivers all bytes and closes if both sides end at once', async () => {
    const tunnel = await openTunnel(rig);
    tunnel.client.socket.end('one', 'latin1');
    tunnel.worker.socket.end('two', 'latin1');
    await tunnel.client.closed();
    await until(() => tunnel.worker.isClosed);
    expect([tunnel.worker.rest, heard(tunnel)]).toEqual(['one', 'two']);
  });

  test('delivers all that the worker has sent before it closed, although the client reads late', async () => {
    const tunnel = await openTunnel(rig);
    const much = odd.repeat(10_000);
    tunnel.client.socket.allowHalfOpen = false;
    tunnel.client.socket.pause();
    tunnel.worker.socket.end(much, 'latin1');
    for (let round = 0; round < 20; round++) await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    tunnel.client.socket.resume();
    await tunnel.client.closed();
    expect(heard(tunnel) === much).toBe(true);
  });

  test("by a client's reset is closed at the worker, and other tunnels go on", async () => {
    const tunnels = [await openTunnel(rig), await openTunnel(rig), await openTunnel(rig)] as const;
    tunnels[1].worker.socket.allowHalfOpen = false;
    // In the middle of bytes both ways.
    tunnels[1].client.send(odd);
    tunnels[1].worker.send(odd.repeat(100));
    tunnels[1].client.socket.resetAndDestroy();
    await until(() => tunnels[1].worker.isClosed);
    for (const { client, worker } of [tunnels[0], tunnels[2]]) {
      client.send('on');
      await until(() => worker.rest === 'on');
    }
  });

  test("by a worker's close with unread bytes leaves other tunnels open", async () => {
    const tunnels = [await openTunnel(rig), await openTunnel(rig)] as const;
    tunnels[0].client.socket.allowHalfOpen = false;
    tunnels[0].worker.socket.pause();
    tunnels[0].client.send(odd.repeat(1_000));
    await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    // A Unix socket has no reset; unread bytes at its end have the same effect.
    tunnels[0].worker.socket.destroy();
    await tunnels[0].client.closed();
    tunnels[1].client.send('on');
    await until(() => tunnels[1].worker.rest === 'on');
    rig.upstream.script = respondWithTarget;
    expect((await rig.ask(request('/after'))).response?.body).toBe('GET /after');
  });
});

describe('over time, the balancer', () => {
  test('waits for a 101 up to the limit, and gives 504 a millisecond later', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    rig.upstream.script = () => {};
    const client = rig.client();
    const before = rig.upstream.requests.length;
    client.send(handshake());
    await until(() => rig.upstream.requests.length > before);
    vi.advanceTimersByTime(handshakeTimeoutMs - 1);
    await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    expect(client.text).toBe('');
    vi.advanceTimersByTime(1);
    const [response] = await client.finals(1);
    expect(response?.status).toBe(504);
    await until(() => rig.upstream.connections.at(-1)?.isClosed === true);
  });

  test('keeps a tunnel that is idle for a day', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const { client, worker } = await openTunnel(rig);
    vi.advanceTimersByTime(86_400_000);
    client.send('still here');
    await until(() => worker.rest === 'still here');
    worker.send('so am I');
    await until(() => client.text.endsWith('so am I'));
  });
});

test('cuts a tunnel at both ends if its client reads nothing for too long, and keeps an idle one', async () => {
  const strict = await Rig.start({ welcome: { clientLimits: { ...clientLimitsDefault, writeStallMs: 200 } } });
  const idle = await openTunnel(strict);
  const stalled = await openTunnel(strict);
  stalled.client.socket.allowHalfOpen = false;
  stalled.client.socket.pause();
  stalled.worker.socket.allowHalfOpen = false;
  stalled.worker.send(odd.repeat(100_000));
  await until(() => stalled.worker.isClosed);
  idle.client.send('still here');
  await until(() => idle.worker.rest === 'still here');
  stalled.client.socket.resume();
  await stalled.client.closed();
  expect(heard(stalled).length).toBeLessThan(odd.length * 100_000);
  await strict.close();
});

test("does not count a session's tunnels against its limit of requests", async () => {
  const clientLimits = { ...clientLimitsDefault, sessionRequests: 2 };
  const strict = await Rig.start({ welcome: { clientLimits, deadlineMs: 200 } });
  const cookie = `Cookie: JSESSIONID=${strict.cluster.sessionAt(nodeIdAt(1))}`;
  for (let at = 0; at < 5; at += 1) await openTunnel(strict, [cookie]);
  strict.upstream.script = respondWithTarget;
  expect((await strict.ask(request('/page', [cookie]))).response?.body).toBe('GET /page');
  // Upgrades that are not answered yet are requests like others.
  strict.upstream.script = () => {};
  const before = strict.upstream.requests.length;
  for (let at = 0; at < 2; at += 1) strict.client().send(handshake([cookie]));
  await until(() => strict.upstream.requests.length === before + 2);
  expect((await strict.ask(handshake([cookie]))).response?.status).toBe(429);
  expect(strict.upstream.requests).toHaveLength(before + 2);
  expect(strict.failures).toEqual([]);
  await strict.close();
});

test('gives three parallel upgrades their own tunnels, although the worker responds in another order', async () => {
  const responses: (() => void)[] = [];
  rig.upstream.script = (got, connection) => {
    connection.isTunnel = true;
    responses.push(() => connection.send(switching(got) + got.target));
  };
  const clients = ['/a', '/b', '/c'].map((target) => ({ target, client: rig.client() }));
  for (const { target, client } of clients) client.send(handshake([], target));
  await until(() => responses.length === 3);
  for (const respond of responses.reverse()) respond();
  for (const { target, client } of clients) await until(() => client.text === opened + target);
});

describe('the limit on tunnels', () => {
  test('counts pending upgrades too, gives one more 503 with Retry-After, and admits the next when one closes', async () => {
    const bound = await Rig.start({ bounds: { tunnels: 3 } });
    try {
      const tunnels = [await openTunnel(bound), await openTunnel(bound)];
      // Not a tunnel yet.
      bound.upstream.script = () => {};
      const asking = bound.client();
      asking.send(handshake());
      await until(() => bound.upstream.requests.length === 3);
      const before = bound.upstream.bytes;
      const { response, text } = await bound.ask(handshake());
      expect([response?.status, bound.upstream.bytes]).toEqual([503, before]);
      expect(text).toMatch(/\r\nRetry-After: 1\r\n/i);
      bound.upstream.script = respondWithTarget;
      expect((await bound.ask(request('/page'))).response?.status).toBe(200);
      tunnels[0]?.client.socket.resetAndDestroy();
      let statuses: (number | undefined)[] = [503];
      bound.upstream.script = (got, connection) => connection.send(switching(got));
      while (statuses.at(-1) === 503) {
        const client = bound.client();
        client.methods.push('GET');
        client.send(handshake());
        await until(() => client.text !== '');
        statuses = [...statuses, client.text === opened ? 101 : client.responses.finals[0]?.status];
      }
      expect(statuses.at(-1)).toBe(101);
      expect(bound.failures).toEqual([]);
    } finally {
      await bound.close();
    }
  });
});
