import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';
import { busyApp as app, block, readMetric, seenOf, sendAlone, times, untilInFlight } from './busy.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app, nodes: 1, flags: ['--health-path', '/health'] });
});

const send = (target: string, cookie?: string): Promise<Socket> => sendAlone(cluster, target, cookie);

test('holds no long poll back, however many there are', async () => {
  const polls = await Promise.all(times(700, (at) => send(`GET /poll?name=poll${at}`)));
  await waitUntil(async () => (await seenOf(cluster, 'poll')).length === 700, { what: 'the app to have all polls' });
  for (const poll of polls) poll.resetAndDestroy();
  await untilInFlight(cluster, 0);
});

test('runs all requests that have come during a block in their order, whether their clients have left or not', async () => {
  const user = new Client(cluster.url);
  // Leaves several connections to the worker, which it reads in an order of its own.
  await Promise.all(times(20, () => fetchOnce(`${cluster.url}/wait?ms=100`)));
  const unblock = await block(cluster, (path) => user.get(path));
  const names = times(300, (at) => `blocked${at}`);
  const sockets: Socket[] = [];
  for (const [at, name] of names.entries()) sockets.push(await send(`${at % 2 === 0 ? 'GET' : 'POST'} /?name=${name}`));
  await untilInFlight(cluster, 301);
  for (const socket of sockets.slice(0, 200)) socket.resetAndDestroy();
  await fetchOnce(`${cluster.url}/health`);
  await unblock();
  await untilInFlight(cluster, 0);
  expect(await seenOf(cluster, 'blocked')).toEqual(names);
  expect(cluster.events.filter(({ event }) => event === 'overload')).toEqual([]);
  for (const socket of sockets) socket.destroy();
  user.close();
});

test('does not blame the app for a short response if the client has left while its handler ran', async () => {
  const file = join(cluster.folder, randomUUID());
  const socket = await send(`GET /block?file=${file}`);
  await waitUntil(() => existsSync(file), { what: 'the app to block' });
  await untilInFlight(cluster, 1);
  socket.resetAndDestroy();
  await fetchOnce(`${cluster.url}/health`);
  writeFileSync(`${file}.end`, '');
  await untilInFlight(cluster, 0);
  await fetchOnce(`${cluster.url}/print`);
  await waitUntil(() => cluster.output().includes('printed'), { what: "the app's later output" });
  expect(cluster.output()).not.toContain('Content-Length');
});

test('lets a new client, an upload and a WebSocket wait for a crowd only about once', async () => {
  const crowd = times(100, () => new Client(cluster.url));
  let [pages, isOver] = [0, false];
  const clicking = crowd.map(async (user) => {
    for (; !isOver; pages++) expect((await user.get('/page?ms=2')).status).toBe(200);
    user.close();
  });
  await waitUntil(() => pages > 300, { what: 'the crowd to click' });
  const pagesDuring = async (act: () => Promise<unknown>): Promise<number> => {
    const before = pages;
    await act();
    return pages - before;
  };
  const open = async (): Promise<void> => {
    const socket = new WebSocket(cluster.url.replace('http', 'ws'));
    await once(socket, 'open');
    socket.terminate();
  };
  const upload = (): Promise<unknown> => fetchOnce(cluster.url, { method: 'POST', body: 'x'.repeat(70_000) });
  const waits = await Promise.all(
    times(30, (at) => pagesDuring([open, upload, () => fetchOnce(cluster.url)][at % 3] ?? open)),
  );
  isOver = true;
  await Promise.all(clicking);
  // At one connection in each turn, the last would wait for 30 rounds of the crowd.
  expect(Math.max(...waits)).toBeLessThan(6 * crowd.length);
});

test('says when an overload begins and ends, serves the newest meanwhile, counts the writes that it drops, and kills nobody', async () => {
  const overloads = () => cluster.events.filter(({ event }) => event === 'overload');
  const waitedBefore = await readMetric(cluster, 'limpet_queue_wait_seconds_sum');
  const outputBefore = cluster.output().length;
  const waiting = new Set<Socket>();
  const served: number[] = [];
  const click = async (at: number): Promise<void> => {
    const socket = await send(at % 10 === 0 ? `POST /?name=write${at}` : 'GET /page?ms=20', `user=${at}`);
    waiting.add(socket);
    socket.once('data', () => served.push(at) && socket.destroy());
    socket.once('close', () => waiting.delete(socket));
    setTimeout(() => socket.destroy(), 2_000).unref();
  };
  let clicks = 0;
  const load = setInterval(() => times(2, () => click(clicks++)), 20);
  try {
    await waitUntil(() => overloads().at(-1)?.change === 'began', { what: 'the overload to be reported' });
    expect((await fetchOnce(`${cluster.url}/health`)).status).toBe(200);
    // In order of arrival, a click would be served about 200 clicks later, or never.
    await waitUntil(async () => (await readMetric(cluster, 'limpet_dropped_writes_total')) > 1, {
      what: 'dropped writes',
    });
    await waitUntil(() => waiting.size > 80 && served.some((at) => at > clicks - 60), {
      what: 'a new click to overtake',
    });
  } finally {
    clearInterval(load);
  }
  await waitUntil(() => waiting.size === 0 && overloads().at(-1)?.change === 'ended', { what: 'the overload to end' });
  expect(overloads().slice(-2)).toMatchObject([{ change: 'began', nodes: ['n1'] }, { change: 'ended' }]);
  await untilInFlight(cluster, 0);
  const written = (await seenOf(cluster, 'write')).map((name) => Number(name.slice('write'.length)));
  const dropped = await readMetric(cluster, 'limpet_dropped_writes_total');
  expect(written).toEqual([...written].sort((a, b) => a - b));
  expect(written.length + dropped).toBe(Math.ceil(clicks / 10));
  const told = overloads().map(({ message }) => Number(/(\d+) writes? w/.exec(String(message))?.[1] ?? 0));
  expect(told.reduce((sum, count) => sum + count)).toBe(dropped);
  expect(await readMetric(cluster, 'limpet_queue_wait_seconds_sum')).toBeGreaterThan(waitedBefore + 1);
  expect(cluster.output().slice(outputBefore)).not.toMatch(/Content-Length|hanging|died/);
});

/** Stops the user's node, and sends a request that it does not accept. All later requests wait in the queue. */
async function stopNodeOf(at: SpawnedCluster, user: Client): Promise<string> {
  const node = String((await user.post('/count')).json().node);
  await at.kill(node, 'SIGSTOP');
  for (const _ of [1, 2]) user.get('/').catch(() => {});
  await untilInFlight(at, 2);
  return node;
}

test('sends the POSTs that have waited for a killed worker to its buddy, whatever their size', async () => {
  const pair = await startCluster({ app, nodes: 2 });
  const user = new Client(pair.url);
  const node = await stopNodeOf(pair, user);
  const posts = Promise.all(times(10, () => user.post('/count', 'x'.repeat(40_000))));
  await untilInFlight(pair, 12);
  // The supervisor kills a stopped worker by itself.
  const counts = (await posts).map((response) => response.json());
  expect(counts.map(({ count }) => Number(count)).sort((a, b) => a - b)).toEqual(times(10, (at) => at + 2));
  expect(counts.map((one) => one.node)).not.toContain(node);
  user.close();
});

test("runs a session's writes at the buddy in their order, although their clients have left before the takeover", async () => {
  const pair = await startCluster({ app, nodes: 2 });
  const user = new Client(pair.url);
  const node = String((await user.post('/count')).json().node);
  await block(pair, (path) => user.get(path).catch(() => {}));
  const names = times(8, (at) => `save${at}`);
  const sockets: Socket[] = [];
  for (const name of names) sockets.push(await sendAlone(pair, `POST /count?name=${name}`, user.cookieHeader));
  await untilInFlight(pair, 1 + names.length);
  for (const socket of sockets) socket.resetAndDestroy();
  await pair.kill(node);
  await waitUntil(async () => ((await user.get('/')).json().seen as string[]).length >= names.length, {
    what: 'the writes',
  });
  expect((await user.get('/')).json().seen).toEqual(names);
  user.close();
});

test('refuses a request as not executed when it has waited for the whole --response-timeout', async () => {
  const single = await startCluster({ app, nodes: 1, flags: ['--response-timeout', '4s'] });
  const user = new Client(single.url);
  const node = await stopNodeOf(single, user);
  for (const { status, outcome, headers } of await Promise.all([user.post('/count'), fetchOnce(single.url)]))
    expect([status, outcome, headers['retry-after']]).toEqual([503, 'not-executed', '1']);
  await single.kill(node, 'SIGCONT');
  expect((await user.post('/count')).json().count).toBe(2);
  user.close();
});
