import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { io } from 'socket.io-client';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { SpawnedCluster } from '../../support/cluster.ts';
import { timeFactor } from '../../support/failure-times.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { beginSlow, open, start, stop, troubleOf, untilWaiting, visit, visitOverHttp2 } from './named-site.ts';

async function openChat({ url }: SpawnedCluster, transport: 'websocket' | 'polling') {
  const chat = io(url, { transports: [transport], rejectUnauthorized: false, reconnection: false, forceNew: true });
  onTestFinished(() => void chat.close());
  await waitUntil(() => chat.connected, { what: `a chat by ${transport}` });
  return chat;
}

describe('a stop with --server-names', () => {
  test.each([
    ['HTTP/1.1 in the fast lane', visit, []],
    ['HTTP/1.1 in the careful lane', visit, ['--lane', 'careful']],
    ['HTTP/2', visitOverHttp2, []],
  ])('serves visitors and sockets until a request of %s has ended', async (_, send, flags) => {
    const cluster = await start({ balancers: 2, flags });
    const chats = [await openChat(cluster, 'websocket'), await openChat(cluster, 'polling')];
    const stream = (await open(cluster, '/events')).on('error', () => {}).resume();
    const slow = await beginSlow(cluster, 'page', send);
    const stopped = stop(cluster);
    const notice = await untilWaiting(cluster);
    for (let round = 0; round < 10; round += 1)
      expect([await visit(cluster), await visitOverHttp2(cluster)]).toEqual(['home', 'home']);
    for (const chat of chats) expect(await chat.emitWithAck('echo', 'hi')).toBe('hi');
    expect(stream.closed).toBe(false);
    slow.finish();
    expect(await slow.result).toBe('home');
    const message =
      'the stop waits for 1 running request. The site keeps serving until no request is running, or for 3592 s at most';
    expect(await stopped).toEqual({ code: 0, stdout: 'stopped\n', stderr: `limpet: ${message}\n` });
    expect(notice).toMatchObject({ requests: 1, message });
    expect(troubleOf(cluster)).toEqual([]);
    await waitUntil(() => stream.closed && chats.every(({ disconnected }) => disconnected), { what: 'the sockets' });
  });

  test('waits for the requests of a pool, also for one that has begun during the stop', async () => {
    const held: (() => void)[] = [];
    const upstream = createServer(({ url }, res) =>
      url === '/slow' ? held.push(() => res.end('slow')) : res.end('home'),
    );
    await once(upstream.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void upstream.close());
    const cluster = await start({ upstreams: [`u1=http://127.0.0.1:${(upstream.address() as AddressInfo).port}`] });
    const first = visit(cluster, '/slow');
    await waitUntil(() => held.length === 1);
    const stopped = stop(cluster);
    await untilWaiting(cluster);
    const second = visitOverHttp2(cluster, '/slow');
    await waitUntil(() => held.length === 2);
    held[0]?.();
    expect(await first).toBe('slow');
    await spanOf(500);
    expect(await visit(cluster)).toBe('home');
    held[1]?.();
    expect([await second, (await stopped).code, troubleOf(cluster)]).toEqual(['slow', 0, []]);
  });

  test('closes the ports when 8 s of --stop-timeout are left, and then cuts what still runs', async () => {
    const cluster = await start({}, '9s');
    const slow = await beginSlow(cluster, 'endless');
    const stopped = stop(cluster);
    await waitUntil(async () => (await visit(cluster)) === 'ECONNREFUSED', { what: 'the closed port' });
    expect((await stopped).stderr).toContain(
      '1 running request was aborted after 9 s; to give requests more time, pass --stop-timeout',
    );
    expect(await slow.result).toBe('ECONNRESET');
  });

  test.each(['SIGINT', 'SIGTERM'] as const)('finishes a request if every process gets %s', async (signal) => {
    const cluster = await start();
    const slow = await beginSlow(cluster, 'order');
    for (const pid of cluster.pids()) process.kill(pid, signal);
    // A worker holds a signal back for a second, unless it has learnt of a stop.
    await spanOf(1_500 * timeFactor);
    slow.finish();
    expect([await slow.result, await cluster.ended(), troubleOf(cluster)]).toEqual(['order', 0, []]);
  });
});
