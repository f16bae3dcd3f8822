import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';
import { busyApp as app, block, seenOf, sendAlone, times, untilInFlight } from './busy.ts';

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
  // Leaves several connections to the worker, so that some of the requests get one of these and the others a new one.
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

test('accepts many connections in one turn of a busy worker', async () => {
  const unblock = await block(cluster, (path) => fetchOnce(cluster.url + path));
  const sockets = times(60, () => new WebSocket(`${cluster.url.replace('http', 'ws')}/turn`));
  const opened = Promise.all(sockets.map((socket) => once(socket, 'open')));
  await untilInFlight(cluster, 61);
  await unblock();
  await opened;
  const { upgradeTurns } = (await fetchOnce(cluster.url)).json() as { upgradeTurns: number };
  expect(upgradeTurns).toBe(1);
  for (const socket of sockets) socket.terminate();
});

// It is the last test of the shared cluster, because the node's limit outlasts the refusals by some seconds.
test('refuses the excess of an overload at once, runs all that it has admitted, says so, and kills nobody', async () => {
  const overloads = () => cluster.events.filter(({ event }) => event === 'overload');
  const outputBefore = cluster.output().length;
  const refusals = new Map<number, string>();
  let [clicks, waiting] = [0, 0];
  const click = async (at: number): Promise<void> => {
    waiting += 1;
    const socket = await send(`${at % 10 === 0 ? 'POST' : 'GET'} /sleep?ms=25&name=rush${at}`);
    socket.once('data', (bytes) => {
      if (String(bytes).startsWith('HTTP/1.1 503')) refusals.set(at, String(bytes));
      socket.destroy();
    });
    socket.once('close', () => waiting--);
    setTimeout(() => socket.destroy(), 3_000).unref();
  };
  const beganAt = performance.now();
  // 80 clicks a second, however late the timer fires.
  const load = setInterval(() => {
    while (clicks < (performance.now() - beganAt) / 12.5) void click(clicks++);
  }, 20);
  try {
    await waitUntil(() => overloads().at(-1)?.change === 'began', { what: 'the overload to be reported' });
    expect((await fetchOnce(`${cluster.url}/health`)).status).toBe(200);
  } finally {
    clearInterval(load);
  }
  await waitUntil(() => waiting === 0 && overloads().at(-1)?.change === 'ended', { what: 'the overload to end' });
  expect(overloads()).toMatchObject([{ change: 'began', nodes: ['n1'] }, { change: 'ended' }]);
  await untilInFlight(cluster, 0);
  expect(overloads()[1]?.message).toMatch(new RegExp(` ${refusals.size} requests? w`));
  for (const text of refusals.values())
    expect(text).toMatch(/^(?=.*limpet-outcome: not-executed)(?=.*retry-after: 1)/is);
  const admitted = times(clicks, (at) => at).filter((at) => !refusals.has(at));
  expect([...(await seenOf(cluster, 'rush'))].sort()).toEqual(admitted.map((at) => `rush${at}`).sort());
  expect(cluster.output().slice(outputBefore)).not.toMatch(/Content-Length|hanging|died/);
});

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
  const posts = Promise.all(times(10, (at) => user.post('/count', 'x'.repeat([10, 40_000, 300_000][at % 3] ?? 0))));
  await untilInFlight(pair, 11);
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

test('runs no large POST twice, whether its handler had begun at a kill, or its start could not be announced', async () => {
  const single = await startCluster({ app, nodes: 1 });
  const post = (target: string) => fetchOnce(single.url + target, { method: 'POST', body: 'x'.repeat(40_000) });
  const closing = join(single.folder, 'closing');
  writeFileSync(closing, '');
  expect((await post('/die?name=never')).status).toBe(502);
  rmSync(closing);
  expect(await post('/die?name=once')).toMatchObject({ status: 502, outcome: 'unknown' });
  expect(await readSaves(single, 1)).toEqual(['once']);
});
