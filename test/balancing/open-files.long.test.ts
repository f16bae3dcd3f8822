import { connect, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { Client, fetchOnce } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

/** Processes that may open 400 files each: 136 for clients, and as many for connections to nodes. */
const filesMax = 400;
const app = fileURLToPath(new URL('../apps/cases/faulty-app.mjs', import.meta.url));

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({
    app,
    nodes: 2,
    through: (command) => ['sh', '-c', `ulimit -n ${filesMax} && exec "$@"`, 'sh', ...command],
  });
});
afterAll(() => endClusters());

const deaths = () => cluster.events.filter(({ event }) => event === 'died' || event === 'balancer-died');

const opened: Socket[] = [];

/**
 * Closes the connections of a test, and waits until the balancer has released them. Otherwise it could accept the next connection in the
 * same turn in which it reads the closes, and refuse it at the limit.
 */
async function closeAll(): Promise<void> {
  for (const socket of opened.splice(0)) socket.destroy();
  await waitUntil(async () => (await fetchOnce(cluster.url, { headers: { connection: 'close' } })).body === 'page');
}
afterEach(closeAll);

/** Connections that have asked for `path`, and the first line that each has got. */
async function open(
  count: number,
  path: string,
  more = '',
): Promise<{ readonly sockets: Socket[]; readonly lines: string[] }> {
  const { port, hostname } = new URL(cluster.url);
  const lines: string[] = [];
  const sockets = Array.from({ length: count }, () => {
    const socket = connect(Number(port), hostname);
    socket.on('error', () => {});
    socket.once('data', (bytes) => lines.push(bytes.toString().split('\r\n', 1)[0] ?? ''));
    socket.write(`GET ${path} HTTP/1.1\r\nHost: a\r\n${more}\r\n`);
    return socket;
  });
  opened.push(...sockets);
  return { sockets, lines };
}

test('says at the start how many connections fit, and by which limit, if there are too few file descriptors', () => {
  const said = cluster.events.filter(({ event }) => event === 'warning').map(({ message }) => message);
  expect(said).toEqual([
    expect.stringMatching(/accepts 136 client connections.*--connections.* 400 files .*ulimit -n/),
  ]);
});

test('keeps the node and the sessions of an app that uses up its file descriptors for two seconds', async () => {
  const client = new Client(cluster.url);
  expect((await client.get('/count')).body).toBe('1');
  expect(Number((await client.get('/files')).body)).toBeGreaterThan(100);
  // Long enough for each process to look at itself several times.
  await new Promise((resolve) => setTimeout(resolve, 2_500));
  expect([(await client.get('/count')).body, deaths()]).toEqual(['2', []]);
  client.close();
});

test('serves as many clients as there are descriptors for, refuses the others, and keeps the balancer alive', async () => {
  const { lines } = await open(220, '/');
  await waitUntil(() => lines.length === 220);
  const served = lines.filter((line) => line.endsWith(' 200 OK')).length;
  expect([served, new Set(lines).size, deaths()]).toEqual([136, 2, []]);
});

const upgrade =
  'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n';

test.each([
  ['an event stream', '/events', '', 'HTTP/1.1 200 OK'],
  ['a WebSocket', '/accepted', upgrade, 'HTTP/1.1 101 Switching Protocols'],
])('each of the announced connections can have %s, and one more is refused', async (_, path, headers, line) => {
  const { lines } = await open(136, path, headers);
  await waitUntil(() => lines.length === 136);
  expect(new Set(lines)).toEqual(new Set([line]));
  await waitUntil(() => cluster.output().includes('nearly used up'));
  expect([(await fetchOnce(cluster.url)).status, deaths()]).toEqual([503, []]);
});

test('frees the connections of WebSockets with an unfinished refusal when their clients leave', async () => {
  const { lines } = await open(136, '/short', upgrade);
  await waitUntil(() => lines.length === 136);
  expect(lines.filter((line) => line !== 'HTTP/1.1 401 Unauthorized')).toEqual([]);
  await closeAll();
  const streams = await open(100, '/events');
  await waitUntil(() => streams.lines.length === 100);
  expect(new Set(streams.lines)).toEqual(new Set(['HTTP/1.1 200 OK']));
});

test('refuses more truncated responses than there are connections to nodes, and still serves a page', async () => {
  // More clients than fit are refused, and ask again.
  const ask = async () => {
    const response = await fetchOnce(new URL('/short', cluster.url), { method: 'POST' });
    return response.status === 503 ? undefined : `${response.status} ${response.outcome}`;
  };
  const responses = await Promise.all(Array.from({ length: 150 }, () => waitUntil(ask)));
  expect(new Set(responses)).toEqual(new Set(['502 executed']));
  await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'page');
  expect(cluster.output()).toContain('84 bytes before its Content-Length');
});
