import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { Client, fetchOnce } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../../packages/demo/dist/app.js', import.meta.url));

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app, nodes: 2, env: { PORT: '3000', WEB_CONCURRENCY: '3' } });
});
afterAll(endClusters);

const limpet = (...words: string[]) => runLimpet(words, { folder: cluster.folder });

async function signIn(url: string): Promise<Client> {
  const user = new Client(url);
  onTestFinished(() => user.close());
  await user.post('/api/sign-in', '{"account":"ann"}', { headers: { 'content-type': 'application/json' } });
  return user;
}

test('says that PORT is not the port that is served', () => {
  expect(cluster.output()).toMatch(/PORT is 3000, .*--port 3000/);
});

test('says that WEB_CONCURRENCY is not the number of nodes', () => {
  expect(cluster.output()).toMatch(/WEB_CONCURRENCY is 3, .*runs 2 nodes.*--nodes 3/);
});

test('advises no single node for the demo, at the start or in the status', async () => {
  expect(cluster.output() + (await limpet('status')).stdout).not.toContain('--nodes 1');
});

test.each([
  ['stop all', 'Leave it out: limpet stop acts on the whole cluster'],
  ['restart all', 'Leave it out: limpet restart acts on the whole cluster'],
  ['reload shop', 'Leave it out: limpet reload acts on the whole cluster'],
  ['logs shop', 'Leave it out: limpet logs acts on the whole cluster'],
  ['stop n1', 'To stop one node, run limpet drain n1'],
  ['start --name shop app.js', 'unknown option --name: leave it out, because a cluster has no name'],
  ['kill -9 n1', 'unknown option -9: leave it out'],
])('says what to type in place of "%s"', async (line, advice) => {
  expect(await limpet(...line.split(' '))).toMatchObject({ code: 2, stderr: expect.stringContaining(advice) });
});

test('finds the cluster from a subfolder, and lists the nodes when kill names none', async () => {
  const folder = join(cluster.folder, 'src/routes');
  mkdirSync(folder, { recursive: true });
  expect(await runLimpet(['status'], { folder })).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(cluster.url),
  });
  expect(await runLimpet(['kill'], { folder })).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/limpet kill n1`\. The nodes are n1 \(\d+ sessions?\), n2 /),
  });
});

test('says when npm has taken a flag for itself', async () => {
  const env = { npm_lifecycle_event: 'kill', npm_config_for: 'true' };
  expect(await runLimpet(['kill', 'n2', '20s'], { folder: cluster.folder, env })).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('`npm run kill -- --for …`'),
  });
});

test('says how it has read each time without a unit', async () => {
  const flags = [
    '--kill-timeout',
    '200',
    '--upstream',
    'n1=http://127.0.0.1:1',
    '--health-check',
    '/up;every=500',
    '--idle',
    '1h',
  ];
  const { code, stderr } = await limpet('check', ...flags);
  expect([code, stderr.match(/^.* is \d+(?=, which has no unit)/gm)?.sort()]).toEqual([
    0,
    ['--health-check every is 500', '--kill-timeout is 200'],
  ]);
});

test('says that a process has printed nothing yet', async () => {
  expect(await limpet('logs', 'b1')).toMatchObject({ code: 0, stdout: '', stderr: 'there is no output of b1 yet\n' });
});

test('prints a cookie whose requests share one session', async () => {
  const { stdout, stderr } = await limpet('session');
  const add = async () =>
    (await fetchOnce(`${cluster.url}/api/counter`, { method: 'POST', headers: { cookie: stdout.trim() } })).json()
      .counter;
  expect([stderr, await add(), await add(), await add()]).toEqual(['', 1, 2, 3]);
});

test('keeps a killed node down until its time is over or limpet restart starts it', async () => {
  expect(JSON.parse((await limpet('kill', 'n2', '--for', '1h', '--json')).stdout)).toMatchObject({
    downMs: 3_600_000,
    backAfterMs: null,
    complete: true,
  });
  expect((await limpet('status')).stdout).toContain('limpet kill keeps it down for 1h');
  expect((await limpet('restart', 'n2')).code).toBe(0);
  await cluster.settled();
  expect(JSON.parse((await limpet('status', '--json')).stdout).lastDeaths.at(-1).backAfterMs).toBeGreaterThan(0);
  expect(await limpet('kill', 'n2', '--for', '20')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('--for is 20, which has no unit and is read as 20 milliseconds'),
  });
  await cluster.settled();
  expect(await limpet('kill', 'n2', '--for', 'long')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--for is long'),
  });
});

test("the demo's button kills the visitor's node, and the next page comes from the buddy", async () => {
  const user = await signIn(cluster.url);
  const [, node] = /Kill <span data-node>(n\d)/.exec((await user.get('/overview')).body) ?? [];
  // A visitor who comes through another proxy has that proxy's host name.
  const headers = { host: 'shop.example' };
  expect((await user.get('/overview', { headers })).body).not.toMatch(/action="\/kill"|the dashboard/);
  const [url, token = ''] = (await limpet('dashboard')).stdout.trim().split('/#token=');
  expect(token).toBe(readFileSync(join(cluster.folder, '.limpet', 'admin-token'), 'utf8').trim());
  expect((await user.get('/overview')).body).toContain(`<a href="${url}"`);
  expect((await user.get('/overview')).body).not.toContain(token);
  expect((await user.post('/kill', '', { headers })).status).toBe(404);

  const signedOut = await fetchOnce(`${cluster.url}/kill`, { method: 'POST' });
  expect([signedOut.status, signedOut.body]).toEqual([403, expect.stringContaining('Not killed: you are signed out.')]);

  const waited = await user.get((await user.post('/kill')).headers.location ?? '');
  expect(waited.headers.location).toBe('/overview');
  await waitUntil(async () => (await user.get('/api/me')).json().node !== node);
  expect((await user.get('/overview')).body).toMatch(
    new RegExp(`${node} died .* Its buddy n\\d serves you now\\. Your session is whole`),
  );
  user.cookies.set('demo-pages', '9');
  expect((await user.get('/overview')).body).toMatch(/class="banner warning".*Your session has lost changes/);
});

test('the demo has no such button when other machines can connect', async () => {
  const open = await startCluster({ app, nodes: 1, flags: ['--host', '0.0.0.0'] });
  const user = await signIn(open.url.replace('0.0.0.0', '127.0.0.1'));
  expect((await user.get('/overview')).body).not.toContain('action="/kill"');
  expect((await user.post('/kill')).status).toBe(404);
});
