import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { io } from 'socket.io-client';
import { beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, startClusterForFile } from '../../support/cluster.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';

const socketIoApp = fileURLToPath(new URL('../../apps/cases/socketio-app.mjs', import.meta.url));
const bareUpgradeApp = fileURLToPath(new URL('../../apps/cases/bare-upgrade-app.mjs', import.meta.url));
const handshakeHead = [
  'GET /echo HTTP/1.1',
  'Host: a',
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
].join('\r\n');
const webSocketUrl = (url: string): string => new URL('/echo', url).href.replace(/^http/, 'ws');

const opened = (socket: WebSocket): Promise<void> =>
  new Promise((resolve, reject) => {
    socket.once('open', () => resolve());
    socket.once('error', reject);
  });

test('no node of an app without error listeners dies when clients reset before or after the 101', async () => {
  const cluster = await startCluster({ app: bareUpgradeApp, nodes: 2 });
  const before = await cluster.settled();
  const { hostname, port } = new URL(cluster.url);
  for (let round = 0; round < 30; round += 1) {
    await new Promise<void>((resolve) => {
      const socket = connect(Number(port), hostname, () => {
        socket.write(`${handshakeHead}\r\n\r\n`);
        if (round % 2 === 0) socket.resetAndDestroy();
      });
      socket.once('data', () => socket.resetAndDestroy());
      socket.on('error', () => {});
      socket.on('close', () => resolve());
    });
  }
  const socket = new WebSocket(webSocketUrl(cluster.url));
  await opened(socket);
  socket.terminate();
  expect((await cluster.settled()).nodes.map(({ pid }) => pid)).toEqual(before.nodes.map(({ pid }) => pid));
});

test('each socket.io client stays at its node when it polls first and then upgrades', async () => {
  const cluster = await startCluster({ app: socketIoApp, nodes: 2 });
  const nodesSeen = new Set<string>();
  for (let round = 0; round < 12 || (nodesSeen.size < 2 && round < 30); round += 1) {
    const client = new Client(cluster.url);
    const page = (await client.get('/')).json<{ node: string }>();
    const socket = io(cluster.url, {
      transports: ['polling', 'websocket'],
      extraHeaders: { cookie: client.cookieHeader },
      forceNew: true,
      reconnection: false,
    });
    const problems: string[] = [];
    socket.on('connect_error', (error) => problems.push(error.message));
    const node = await new Promise<string>((resolve, reject) => {
      socket.once('node', resolve);
      socket.once('connect_error', reject);
    });
    await waitUntil(() => socket.io.engine.transport.name === 'websocket', { what: 'the upgrade' });
    expect(await socket.timeout(hangMs).emitWithAck('echo', `hello ${round}`)).toBe(`hello ${round}`);
    expect(node).toBe(page.node);
    expect(problems).toEqual([]);
    nodesSeen.add(node);
    socket.close();
    client.close();
  }
  expect(nodesSeen.size).toBeGreaterThan(1);
});

describe('an app with an echo', () => {
  let cluster: SpawnedCluster;
  beforeAll(async () => {
    cluster = await startClusterForFile({ nodes: 3 });
  });

  test('returns 1,000 messages in order', async () => {
    const client = new Client(cluster.url);
    await client.post('/api/counter');
    const socket = new WebSocket(webSocketUrl(cluster.url), { headers: { cookie: client.cookieHeader } });
    const received: string[] = [];
    socket.on('message', (data) => received.push(String(data)));
    await opened(socket);
    const sent = Array.from({ length: 1_000 }, (_, i) => `message ${i} ${'x'.repeat(i)}`);
    for (const text of sent) socket.send(text);
    await waitUntil(() => received.length === sent.length, { what: '1,000 echoes' });
    expect(received).toEqual(sent);
    socket.close();
    client.close();
  });

  test('loses no process when clients reset before the 101, and serves the next client', async () => {
    const before = await cluster.settled();
    const { hostname, port } = new URL(cluster.url);
    for (let round = 0; round < 50; round += 1) {
      await new Promise<void>((resolve) => {
        const socket = connect(Number(port), hostname, () => {
          socket.write(`${handshakeHead}\r\n\r\n`);
          socket.resetAndDestroy();
        });
        socket.on('error', () => {});
        socket.on('close', () => resolve());
      });
    }
    const socket = new WebSocket(webSocketUrl(cluster.url));
    await opened(socket);
    socket.close();
    const after = await cluster.status();
    expect(after.nodes.map(({ pid }) => pid)).toEqual(before.nodes.map(({ pid }) => pid));
    expect(after.balancers).toEqual(before.balancers);
  });

  test('keeps 1,000 WebSockets on two nodes open while a third node is killed', async () => {
    const clients = await clientsAwayFrom('n2', cluster.url, 12);
    const notices: string[] = [];
    const echoes: string[][] = [];
    const sockets: WebSocket[] = [];
    const open = async (at: number): Promise<void> => {
      const cookie = clients[at % clients.length]?.cookieHeader ?? '';
      const socket = new WebSocket(webSocketUrl(cluster.url), { headers: { cookie } });
      const heard: string[] = [];
      socket.on('message', (data) => heard.push(String(data)));
      await opened(socket);
      socket.on('close', (code) => notices.push(`${at} closed with ${code}`));
      socket.on('error', (error) => notices.push(`${at}: ${error.message}`));
      sockets.push(socket);
      echoes.push(heard);
    };
    // Ten at a time, like clients that come one after the other.
    for (let at = 0; at < 1_000; at += 10) await Promise.all(Array.from({ length: 10 }, (_, i) => open(at + i)));
    const say = (text: string): void => {
      for (const socket of sockets) socket.send(text);
    };
    const said = ['before', 'during', 'after'];
    say('before');
    await cluster.kill('n2');
    say('during');
    await cluster.settled();
    say('after');
    await waitUntil(() => notices.length > 0 || echoes.every((heard) => heard.length >= said.length), {
      what: 'every echo of 1,000',
    });
    expect(notices).toEqual([]);
    expect(echoes).toHaveLength(1_000);
    for (const heard of echoes) expect(heard).toEqual(said);
    for (const socket of sockets) socket.terminate();
    for (const client of clients) client.close();
  });
});

/** Clients whose sessions live on other nodes than this one, on every one of them. */
async function clientsAwayFrom(node: string, url: string, count: number): Promise<Client[]> {
  const clients: Client[] = [];
  const homes = new Set<unknown>();
  while (clients.length < count || homes.size < 2) {
    const client = new Client(url);
    const home = (await client.post('/api/counter')).json().node;
    if (home === node) client.close();
    else {
      homes.add(home);
      clients.push(client);
    }
  }
  return clients;
}
