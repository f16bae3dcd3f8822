import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client, fetchOnce, type TestResponse } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { openStream } from '../support/streams.ts';
import { statusEveryMs, waitUntil } from '../support/wait-until.ts';
import { readMetric, times } from './busy.ts';

const app = fileURLToPath(new URL('queue-app.mjs', import.meta.url));
const limit = 2;
let folder: string;
let cluster: SpawnedCluster;
/** The node that a test fills, and one of its users. */
let node: string;
let user: Client;

function configure(changes: object = {}): void {
  const options = { nodeRequests: limit, queueTimeout: '5m', healthPath: '/up', ...changes };
  writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify(options));
}

async function reload(changes: object = {}): Promise<void> {
  configure(changes);
  await operate(cluster, 'reload');
}

const runsOf = (prefix: string): readonly string[] =>
  readFileSync(join(folder, 'runs'), 'utf8')
    .split('\n')
    .filter((name) => name.startsWith(prefix));

const untilQueue = (figure: 'waiting' | 'refused', count: number): Promise<boolean> =>
  waitUntil(async () => (await cluster.status()).nodes.find(({ id }) => id === node)?.queue?.[figure] === count, {
    what: `${count} ${figure} requests`,
    every: statusEveryMs,
  });

/** Another user takes all permits of the node, until the result is called. */
async function fill(): Promise<() => Promise<unknown>> {
  const other = new Client(cluster.url);
  while ((await other.get('/', { headers: { 'user-agent': String(Math.random()) } })).body !== node)
    other.cookies.clear();
  const held = Promise.all(times(limit, () => other.post('/hold?name=hold')));
  await waitUntil(() => runsOf('hold').length === limit, { what: 'a full node' });
  return () => {
    writeFileSync(join(folder, 'go'), '');
    return held;
  };
}

const writes = ['write-1', 'write-2', 'write-3'];

/** Puts the writes into the queue. The result checks that each has run once and in its order, and resolves with their nodes. */
async function queueWrites(): Promise<() => Promise<readonly string[]>> {
  const pending: Promise<TestResponse>[] = [];
  await untilQueue('waiting', 0);
  for (const name of writes) await untilQueue('waiting', pending.push(user.post(`/?name=${name}`, 'text')));
  expect(runsOf('write')).toEqual([]);
  return async () => {
    const responses = await Promise.all(pending);
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
    expect(runsOf('write')).toEqual(writes);
    return responses.map(({ body }) => body);
  };
}

beforeAll(async () => {
  folder = temporaryFolder();
  configure();
  cluster = await startClusterForFile({ app, folder, nodes: 2 });
});
afterAll(endClusters);

beforeEach(async () => {
  await cluster.settled();
  rmSync(join(folder, 'go'), { force: true });
  writeFileSync(join(folder, 'runs'), '');
  user = new Client(cluster.url);
  node = (await user.get('/')).body;
});

describe('--node-requests', () => {
  test('lets further requests wait for their node, shows them, and holds up no health check', async () => {
    const release = await fill();
    const served = await queueWrites();
    expect((await fetchOnce(new URL('/up', cluster.url))).status).toBe(200);
    expect(await readMetric(cluster, 'limpet_requests_queued')).toBe(3);
    expect(await readMetric(cluster, 'limpet_requests_in_flight')).toBe(limit);
    expect(await operate(cluster, 'status')).toMatch(new RegExp(`queued +refused$[^]*^ *${node} .* 3 +0$`, 'm'));
    await release();
    expect(await served()).toEqual([node, node, node]);
  });

  test('does not count event streams, WebSockets and slow uploads', async () => {
    const headers = { cookie: user.cookieHeader };
    const streams = await Promise.all(times(limit + 1, () => openStream(new URL('/events', cluster.url), headers)));
    const sockets = times(limit + 1, () => new WebSocket(cluster.url, { headers }));
    await Promise.all(sockets.map((socket) => once(socket, 'open')));
    const uploads = times(limit + 1, () => request(new URL('/?name=upload', cluster.url), { method: 'POST', headers }));
    for (const upload of uploads) upload.write(Buffer.alloc(100_000));
    await waitUntil(() => runsOf('upload').length === uploads.length, { what: 'all uploads to begin' });
    expect((await user.get('/')).body).toBe(node);
    for (const upload of uploads) expect((await once(upload.end(), 'response'))[0].resume().statusCode).toBe(200);
    for (const stream of streams) stream.destroy();
    for (const socket of sockets) socket.terminate();
  });

  test("lets a WebSocket's handshake pass the queue of a full node", async () => {
    const release = await fill();
    const served = await queueWrites();
    const socket = new WebSocket(cluster.url, { headers: { cookie: user.cookieHeader }, handshakeTimeout: 30_000 });
    await once(socket, 'open');
    expect(runsOf('write')).toEqual([]);
    socket.terminate();
    await release();
    await served();
  });

  test('refuses a request after the --queue-timeout of a reload, and does not blame the version', async () => {
    const release = await fill();
    await reload({ queueTimeout: '100ms' });
    const refusal = { status: 503, outcome: 'not-executed', headers: { 'retry-after': '1' } };
    expect(await user.post('/?name=write')).toMatchObject(refusal);
    await untilQueue('refused', 1);
    expect(await readMetric(cluster, 'limpet_queue_refusals_total')).toBe(1);
    expect(await operate(cluster, 'status')).toMatch(/a request was refused .*--queue-timeout/);
    expect((await cluster.status()).versions).toMatchObject([{ errors: 0 }]);
    await release();
    await reload();
    expect(runsOf('write')).toEqual([]);
  });

  test('lets waiting requests go when a reload raises the limit', async () => {
    const release = await fill();
    const served = await queueWrites();
    await reload({ nodeRequests: 10 });
    await served();
    await release();
    await reload();
  });

  test("runs waiting POSTs at the buddy after their node's death", async () => {
    const release = await fill();
    const served = await queueWrites();
    await cluster.kill(node);
    expect((await served())[0]).not.toBe(node);
    await release();
  });

  test('serves waiting requests while a drain waits for the running ones', async () => {
    const release = await fill();
    const served = await queueWrites();
    const drained = operate(cluster, 'drain', node);
    expect(await served()).not.toContain(node);
    await Promise.all([release(), drained]);
    await operate(cluster, 'undrain', node);
  });

  test('gives waiting requests to the new version in a deploy', async () => {
    const release = await fill();
    const served = await queueWrites();
    const deployed = operate(cluster, 'deploy', app, '--over', '0s');
    expect(await served()).not.toContain(node);
    await Promise.all([release(), deployed]);
  });

  test("names the new version's refusals at the end of a deploy, and rolls nothing back for them", async () => {
    await reload({ queueTimeout: '100ms' });
    const deployed = operate(cluster, 'deploy', app, '--over', '10s', '--keep-old', '1s', '--name', 'full');
    await waitUntil(async () => {
      user = new Client(cluster.url);
      node = (await user.get('/')).body;
      return (await cluster.status()).nodes.some(({ id, version }) => id === node && version === 'full');
    });
    const release = await fill();
    for (const { status } of await Promise.all(times(30, () => user.get('/')))) expect(status).toBe(503);
    await release();
    const said = await deployed;
    expect(said).toContain('note: --node-requests has refused 30 requests for full with status 503, and had refused 0');
    expect(said).not.toContain('--ready-path');
    await reload();
  });

  test('serves waiting requests before the cluster stops', async () => {
    const release = await fill();
    const served = await queueWrites();
    const stopped = cluster.stop();
    const isClosed = (): Promise<boolean> =>
      fetchOnce(new URL('/up', cluster.url)).then(
        () => false,
        () => true,
      );
    await waitUntil(isClosed, { what: 'the port to close' });
    await release();
    await served();
    expect(await stopped).toBe(0);
  });
});
