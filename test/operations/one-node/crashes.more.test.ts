import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce, type RequestOptions, type TestResponse } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { hangMs, spanOf, waitUntil } from '../../support/wait-until.ts';
import { folderWith, startByDefault } from './app-folder.ts';

/** A request throws in a timer if its query, its body or its user is `bad`. With `slow`, it waits while the file `hold` exists. So does a start, for `migration`. */
const app = `const { existsSync } = require('node:fs');
const whileExists = (file, then) => (existsSync(file) ? setTimeout(whileExists, 10, file, then) : then());
let waiting = 0;
const server = require('node:http').createServer(async (req, res) => {
  const user = /user=(\\w+)/.exec(req.headers.cookie + ' ' + req.headers.authorization)?.[1];
  const word = req.method === 'POST' ? await require('node:stream/consumers').text(req) : req.url.split('?')[1] ?? user;
  if (req.url === '/waiting') res.end(String(waiting));
  else if (word === 'bad') setTimeout(() => word.oops(), 50);
  else if (word === 'slow') whileExists('hold', () => res.end('ok'), (waiting += 1));
  else res.end('ok');
});
whileExists('migration', () => server.listen(process.env.PORT));`;

const ask = ({ url }: SpawnedCluster, path: string, options: RequestOptions = {}): Promise<TestResponse> =>
  fetchOnce(url + path, { timeoutMs: hangMs, ...options });

const crashesOf = async (cluster: SpawnedCluster): Promise<number> =>
  (await cluster.settled()).nodes.reduce((sum, { incarnation }) => sum + incarnation - 1, 0);

test('a GET that crashes the only node fails alone, and is refused when its client repeats it', async () => {
  const cluster = await startByDefault(folderWith(app));
  const hold = join(cluster.folder, 'hold');
  await ask(cluster, '/search?good');
  writeFileSync(hold, '');
  const paths = Array.from({ length: 20 }, (_, at) => (at % 2 === 0 ? '/search?slow' : `/item/${at}?slow`));
  const others = Promise.all(paths.map((path) => ask(cluster, path)));
  await waitUntil(async () => (await ask(cluster, '/waiting')).body === String(paths.length));
  expect((await ask(cluster, '/search?bad')).status).toBe(502);
  expect((await ask(cluster, '/search?bad')).body).toContain('LIMPET_REFUSED');
  rmSync(hold);
  expect((await others).map(({ status }) => status)).toEqual(paths.map(() => 200));
  expect([(await ask(cluster, '/search?good')).status, await crashesOf(cluster)]).toEqual([200, 2]);
});

test.each(['cookie', 'authorization'])(
  'a page that crashes for one user is served to another %s at that address',
  async (name) => {
    const cluster = await startByDefault(folderWith(app));
    const visit = (user: string): Promise<TestResponse> =>
      ask(cluster, '/account', { headers: { [name]: `user=${user}` } });
    await visit('good');
    await waitUntil(async () => (await visit('bad')).body.includes('LIMPET_REFUSED'));
    expect((await visit('good')).status).toBe(200);
  },
);

test('a POST that crashes the only node is refused by its body, while its route serves others', async () => {
  const cluster = await startByDefault(folderWith(app));
  const post = (body: string): Promise<TestResponse> => ask(cluster, '/api', { method: 'POST', body });
  const outcomes: string[] = [];
  for (let round = 0; round < 4; round += 1) {
    expect((await post('good')).status).toBe(200);
    outcomes.push((await post('bad')).json<{ code: string }>().code);
  }
  // The first crash is not traced.
  expect(outcomes).toEqual(['LIMPET_UNKNOWN', 'LIMPET_UNKNOWN', 'LIMPET_UNKNOWN', 'LIMPET_REFUSED']);
});

test('a GET that has crashed one of two nodes is not tried at the other until both serve', async () => {
  const cluster = await startCluster({
    app: 'app.cjs',
    folder: folderWith(app),
    nodes: 2,
    flags: ['--stickiness', 'none'],
  });
  const path = (file: string): string => join(cluster.folder, file);
  // From this crash on, the workers trace who throws.
  await ask(cluster, '/first?bad');
  await cluster.settled();
  await ask(cluster, '/search?good');
  for (const file of ['hold', 'migration']) writeFileSync(path(file), '');
  const others = Promise.all(Array.from({ length: 40 }, () => ask(cluster, '/search?slow')));
  await waitUntil(async () => (await cluster.status()).nodes.every(({ inFlight }) => inFlight > 0));
  const crashing = ask(cluster, '/search?bad');
  await waitUntil(async () => (await cluster.status()).ring.length < 2);
  await spanOf(1_000);
  expect((await cluster.status()).ring).toHaveLength(1);
  for (const file of ['hold', 'migration']) rmSync(path(file));
  expect(new Set((await others).map(({ status }) => status))).toEqual(new Set([200]));
  expect((await crashing).status).toBe(502);
});
