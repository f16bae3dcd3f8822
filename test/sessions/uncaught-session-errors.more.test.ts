import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/uncaught.mjs', import.meta.url));
const places = ['async', 'timer', 'emitter', 'promise', 'upload', 'stream', 'save', 'wrapped'];
let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app, nodes: 1, flags: ['--session-bytes', '64k'] });
});
afterAll(endClusters);

const deaths = () => cluster.events.filter(({ event }) => event === 'died');

/** What one request is told that does `what` at `where`; for `ended` its user signs out meanwhile. */
async function slip(framework: string, where: string, what: string): Promise<string> {
  const user = new Client(cluster.url);
  const headers = { 'x-app': framework, 'x-key': `${framework}-${where}` };
  try {
    if (what !== 'begun') expect((await user.post('/in', 'x', { headers })).status).toBe(200);
    const cookie = user.cookieHeader;
    const answered = user.post(`/${where}/${what}`, 'x', { headers }).then(
      ({ status, outcome }) => (outcome === null ? String(status) : `${status} ${outcome}`),
      (error: Error) => (/aborted|cut after|socket hang up/.test(error.message) ? 'cut' : error.message),
    );
    if (what !== 'ended') return await answered;
    const waits = async (): Promise<boolean> => (await user.get('/waits', { headers })).body === 'true';
    await waitUntil(waits, { what: 'the request to wait' });
    expect((await user.post('/out', 'x', { headers })).status).toBe(200);
    await user.get('/go', { headers: { ...headers, cookie } });
    return await answered;
  } finally {
    user.close();
  }
}

test.each([
  ['plain', { ended: '409 gone', function: '500', large: '500 too-large' }],
  ['express', { ended: '409 gone', function: '500', large: '500 too-large' }],
  ['koa', { ended: '409 gone', function: '500', large: '500 too-large' }],
  ['fastify', { ended: '409 gone', function: '500', large: '500 too-large' }],
  // A function is left out, as by a JSON store.
  ['express-session', { ended: '409 gone', function: '200', large: '500 too-large' }],
])('an uncaught session error fails only its request, wherever it is thrown: %s', async (framework, told) => {
  for (const [what, expected] of Object.entries(told)) {
    const responses = await Promise.all(places.map((where) => slip(framework, where, what)));
    expect([what, responses]).toEqual([what, places.map(() => expected)]);
  }
  expect(deaths()).toEqual([]);
});

test('an uncaught session error cuts a response whose head is sent, and closes a WebSocket', async () => {
  for (const where of ['async', 'timer', 'stream'])
    expect(await slip('plain', where, 'begun')).toMatch(/^(?:cut|500)$/);
  const user = new Client(cluster.url);
  await user.post('/in', 'x');
  const socket = new WebSocket(cluster.url.replace('http', 'ws'), { headers: { cookie: user.cookieHeader } });
  await once(socket, 'open');
  socket.send('a message');
  await once(socket, 'close');
  expect((await user.post('/in', 'x')).status).toBe(200);
  expect(deaths()).toEqual([]);
});

test("an uncaught error of the app's own ends its node, as without Limpet", async () => {
  const user = new Client(cluster.url);
  expect((await user.post('/own-fault', 'x')).status).toBe(502);
  await waitUntil(() => deaths().length === 1, { what: 'the node to end' });
  expect(deaths()[0]?.error).toContain('a fault of the app');
});
