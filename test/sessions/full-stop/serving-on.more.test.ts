import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { io } from 'socket.io-client';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ask, connectHttp2, http2Welcome } from '../../http/rig/http2-rig.ts';
import {
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startCluster,
  temporaryFolder,
} from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { timeFactor } from '../../support/failure-times.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';

/** `/slow/x` writes the file `x.begun`, and runs until the file `x` exists. `/slow/page` then calls its own site. */
const app = `const { existsSync, writeFileSync } = require('node:fs');
  const { Server } = require(${JSON.stringify(createRequire(import.meta.url).resolve('socket.io'))});
  const server = require('node:http').createServer(async (req, res) => {
    if (req.url === '/events') return res.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: hello\\n\\n');
    if (req.url === '/') return res.end('home');
    const name = req.url.slice('/slow/'.length);
    writeFileSync(name + '.begun', '');
    while (!existsSync(name)) await new Promise((resolve) => setTimeout(resolve, 20));
    res.end(name === 'page' ? await (await fetch('http://localhost:' + process.env.PORT)).text() : name);
  });
  new Server(server, { pingInterval: 3_600_000 }).on('connection', (socket) => socket.on('echo', (text, reply) => reply(text)));
  server.listen(process.env.PORT);
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit());`;

const { cert = '', key = '' } = http2Welcome.tls[0] ?? {};
const tlsFlags = ['--tls-cert', cert, '--tls-key', key, '--http2'];

function start({ flags = [], ...options }: SpawnedClusterOptions = {}, stopTimeout = '1h'): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), app);
  const all = [...tlsFlags, '--server-names', 'shop.example', '--stop-timeout', stopTimeout, ...flags];
  return startCluster({ ...(!options.upstreams && { app: 'app.cjs', nodes: 1 }), folder, flags: all, ...options });
}

async function open({ url }: SpawnedCluster, path: string): Promise<IncomingMessage> {
  const [response] = await once(get(url + path, { agent: false, rejectUnauthorized: false }), 'response');
  return response;
}

/** On a connection of its own. */
const visit = (cluster: SpawnedCluster, path = '/'): Promise<string> =>
  open(cluster, path)
    .then(text)
    .catch(({ code }) => code);

async function visitOverHttp2({ url }: SpawnedCluster, path = '/'): Promise<string> {
  const session = connectHttp2(Number(new URL(url).port));
  return (await ask(session, { ':path': path }).finally(() => session.close())).body;
}

async function beginSlow(cluster: SpawnedCluster, name: string, send = visit) {
  const result = send(cluster, `/slow/${name}`);
  await waitUntil(() => existsSync(join(cluster.folder, `${name}.begun`)), { what: `the request ${name}` });
  return { result, finish: () => writeFileSync(join(cluster.folder, name), '') };
}

const stop = ({ runDir }: SpawnedCluster) => runLimpet(['stop', '--run-dir', runDir]);
const untilWaiting = ({ events }: SpawnedCluster) =>
  waitUntil(() => events.find(({ event }) => event === 'stop-waits'), { what: 'the notice of the stop' });
const troubleOf = ({ events }: SpawnedCluster) => events.filter(({ event }) => event === 'died' || event === 'warning');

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

  test('refuses a deploy, a restart, a reload and more nodes meanwhile', async () => {
    const cluster = await start();
    const slow = await beginSlow(cluster, 'report');
    const stopped = stop(cluster);
    await untilWaiting(cluster);
    for (const words of [['deploy'], ['restart'], ['reload'], ['scale', '2']]) {
      const { code, stderr } = await runLimpet([...words, '--run-dir', cluster.runDir]);
      expect([words, code, stderr]).toEqual([words, 1, expect.stringContaining('stopping')]);
    }
    slow.finish();
    expect([await slow.result, (await stopped).code, troubleOf(cluster)]).toEqual(['report', 0, []]);
  });

  test('replaces a worker that dies meanwhile, and ends at a second Ctrl-C', async () => {
    const cluster = await start();
    const client = connectHttp2(Number(new URL(cluster.url).port));
    onTestFinished(() => client.destroy());
    // A client that gives no room for its response keeps a request running without a worker.
    await new Promise((resolve) => client.settings({ initialWindowSize: 0 }, resolve));
    await once(
      client.request({ ':path': '/' }).on('error', () => {}),
      'response',
    );
    cluster.supervisor.kill('SIGINT');
    await untilWaiting(cluster);
    await cluster.kill('n1');
    await cluster.settled();
    expect(await visit(cluster)).toBe('home');
    // Signals within a second count as one.
    await spanOf(1_000);
    cluster.supervisor.kill('SIGINT');
    expect(await cluster.ended()).toBe(130);
    expect(cluster.pids()).toEqual([]);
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

describe('with --server-names, the ports close at once', () => {
  test('if --stop-timeout is 8 s or less', async () => {
    const cluster = await start({}, '3s');
    await beginSlow(cluster, 'endless');
    expect((await stop(cluster)).stderr).toMatch(/^limpet: 1 running request was aborted after 3 s;/);
    expect(cluster.events.map(({ event }) => event)).not.toContain('stop-waits');
  });

  test('at a single balancer that gets SIGTERM, which finishes its requests', async () => {
    const cluster = await start();
    const stream = (await open(cluster, '/events')).on('error', () => {}).resume();
    const slow = await beginSlow(cluster, 'order');
    const [balancer] = (await cluster.status()).balancers;
    process.kill(Number(balancer?.pid), 'SIGTERM');
    await waitUntil(() => stream.closed, { what: 'the end of the event stream' });
    slow.finish();
    expect(await slow.result).toBe('order');
  });
});
