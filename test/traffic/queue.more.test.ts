import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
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

test('serves new clients, uploads and WebSockets beside a crowd that never pauses', async () => {
  const crowd = times(100, () => new Client(cluster.url));
  let [pages, isOver] = [0, false];
  const clicking = crowd.map(async (user) => {
    for (; !isOver; pages++) expect((await user.get('/page?ms=2')).status).toBe(200);
    user.close();
  });
  await waitUntil(() => pages > 300, { what: 'the crowd to click' });
  const open = async (): Promise<void> => {
    const socket = new WebSocket(cluster.url.replace('http', 'ws'));
    await once(socket, 'open');
    socket.terminate();
  };
  const upload = (): Promise<unknown> => fetchOnce(cluster.url, { method: 'POST', body: 'x'.repeat(70_000) });
  await Promise.all(times(30, (at) => ([open, upload, () => fetchOnce(cluster.url)][at % 3] ?? open)()));
  isOver = true;
  await Promise.all(clicking);
});

test('says when an overload begins and ends, serves the newest meanwhile, counts the writes that it drops, and kills nobody', async () => {
  const overloads = () => cluster.events.filter(({ event }) => event === 'overload');
  const waitedBefore = await readMetric(cluster, 'limpet_queue_wait_seconds_sum');
  const outputBefore = cluster.output().length;
  const waiting = new Set<number>();
  let hasOvertaken = false;
  const click = async (at: number): Promise<void> => {
    const socket = await send(at % 10 === 0 ? `POST /?name=write${at}` : 'GET /page?ms=25', `user=${at}`);
    waiting.add(at);
    socket.once('data', () => {
      // In order of arrival, only the few that the worker has got together with it could still be waiting.
      hasOvertaken ||= [...waiting].filter((other) => other < at).length > 80;
      socket.destroy();
    });
    socket.once('close', () => waiting.delete(at));
    setTimeout(() => socket.destroy(), 2_000).unref();
  };
  let clicks = 0;
  const beganAt = performance.now();
  // 100 clicks a second, however late the timer fires.
  const load = setInterval(() => {
    while (clicks < (performance.now() - beganAt) / 10) void click(clicks++);
  }, 20);
  try {
    await waitUntil(() => overloads().at(-1)?.change === 'began', { what: 'the overload to be reported' });
    expect((await fetchOnce(`${cluster.url}/health`)).status).toBe(200);
    await waitUntil(async () => (await readMetric(cluster, 'limpet_dropped_writes_total')) > 1, {
      what: 'dropped writes',
    });
    await waitUntil(() => hasOvertaken, { what: 'a new click to overtake' });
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

/** Sends requests that a blocked node does not accept, so that all later ones wait in the queue. `before`: those in flight already. */
async function useUpConnections(at: SpawnedCluster, user: Client, before: number): Promise<void> {
  for (const _ of [1, 2]) user.get('/').catch(() => {});
  await untilInFlight(at, before + 2);
}

/** A cluster of two nodes, and a user whose node is blocked. */
async function blockUsersNode() {
  const pair = await startCluster({ app, nodes: 2, flags: ['--hang-timeout', '10m'] });
  const user = new Client(pair.url);
  onTestFinished(() => user.close());
  const node = String((await user.post('/count')).json().node);
  const unblock = await block(pair, (path) => user.get(path));
  return { pair, user, node, unblock };
}

/** The names that have been saved at any node, once there are so many. */
async function readSaves({ folder }: SpawnedCluster, count: number): Promise<readonly string[]> {
  const file = join(folder, 'saves');
  const read = (): string[] => (existsSync(file) ? readFileSync(file, 'utf8').trimEnd().split('\n') : []);
  await waitUntil(() => read().length >= count, { what: `${count} saves` });
  return read();
}

test('sends the POSTs that have waited for a killed worker to its buddy, whatever their size', async () => {
  const { pair, user, node } = await blockUsersNode();
  await useUpConnections(pair, user, 1);
  const posts = Promise.all(times(10, () => user.post('/count', 'x'.repeat(40_000))));
  await untilInFlight(pair, 13);
  await pair.kill(node);
  const counts = (await posts).map((response) => response.json());
  expect(counts.map(({ count }) => Number(count)).sort((a, b) => a - b)).toEqual(times(10, (at) => at + 2));
});

test("runs a session's writes in their order after a takeover, although their clients have left before it", async () => {
  const { pair, user, node, unblock } = await blockUsersNode();
  const names = times(8, (at) => `save${at}`);
  const sockets: Socket[] = [];
  for (const name of names) sockets.push(await sendAlone(pair, `POST /save?name=${name}`, user.cookieHeader));
  await untilInFlight(pair, 1 + names.length);
  for (const socket of sockets) socket.resetAndDestroy();
  await pair.kill(node);
  expect(await readSaves(pair, names.length)).toEqual(names);
  await unblock();
});

test("starts a session's writes in their order when it moves while its node is blocked", async () => {
  const { pair, user, node, unblock } = await blockUsersNode();
  const names = times(8, (at) => `save${at}`);
  const sockets: Socket[] = [];
  const save = async (name: string): Promise<void> => {
    sockets.push(await sendAlone(pair, `POST /save?name=${name}`, user.cookieHeader));
    await untilInFlight(pair, 1 + sockets.length);
  };
  for (const name of names.slice(0, 4)) await save(name);
  const { view } = await pair.status();
  const draining = runLimpet(['drain', node, '--run-dir', pair.runDir], { folder: pair.folder });
  await waitUntil(async () => (await pair.status()).view?.number !== view?.number, {
    what: 'the view without the node',
  });
  for (const name of names.slice(4)) await save(name);
  await unblock();
  expect((await draining).code).toBe(0);
  expect(await readSaves(pair, names.length)).toEqual(names);
  for (const socket of sockets) socket.destroy();
});

test('refuses a request as not executed when it has waited for the whole --response-timeout', async () => {
  const single = await startCluster({ app, nodes: 1, flags: ['--response-timeout', '20s'] });
  const user = new Client(single.url);
  const node = String((await user.post('/count')).json().node);
  // Limpet does not kill the only node.
  await single.kill(node, 'SIGSTOP');
  await useUpConnections(single, user, 0);
  for (const { status, outcome, headers } of await Promise.all([user.post('/count'), fetchOnce(single.url)]))
    expect([status, outcome, headers['retry-after']]).toEqual([503, 'not-executed', '1']);
  await single.kill(node, 'SIGCONT');
  expect((await user.post('/count')).json().count).toBe(2);
  user.close();
});
