import { once } from 'node:events';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../repository/tree.ts';
import { fetchOnce } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';

const example = join(repositoryRoot, 'docs/examples/shared-values.mjs');

/** Calls the store as express-rate-limit does. */
const app = `import { createServer } from 'node:http';
import { add, get, limitStore, set, take } from './values.mjs';
const store = limitStore('sign-in:');
store.init({ windowMs: 900_000 });
const routes = {
  attempt: (key) => store.increment(key).totalHits,
  forgive: (key) => store.decrement(key),
  reset: (key) => store.resetKey(key),
  issue: (key) => set(key, '4711', 900_000),
  redeem: take,
  expired: (key) => [set(key, '4711', -1), get(key), take(key), add(key, 1, -1).count, add(key, 1, -1).count],
};
createServer((req, res) => {
  const [, route, key] = req.url.split('/');
  res.setHeader('node', process.env.LIMPET_NODE).end(JSON.stringify(routes[route]?.(key) ?? null));
}).listen(process.env.PORT);`;

test("the example's counts and one-time codes hold at all nodes, through kills and a deploy", async () => {
  const folder = temporaryFolder();
  copyFileSync(example, join(folder, 'values.mjs'));
  for (const name of ['app.mjs', 'next.mjs']) writeFileSync(join(folder, name), app);
  const flags = ['--stickiness', 'none', '--start-together'];
  const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 2, flags });
  const nodes = new Set<unknown>();
  const post = async (path: string): Promise<unknown> => {
    const { headers, body } = await fetchOnce(`${cluster.url}${path}`, { method: 'POST' });
    nodes.add(headers['node']);
    return JSON.parse(body);
  };
  const atOnce = 30;
  const postMany = (path: string): Promise<unknown[]> => Promise.all(Array.from({ length: atOnce }, () => post(path)));
  const killBoth = async (): Promise<void> => {
    for (const node of ['n1', 'n2']) {
      await cluster.kill(node);
      await cluster.settled();
    }
  };

  let attempts = 0;
  for (const disturb of [() => cluster.settled(), killBoth, () => operate(cluster, 'deploy', 'next.mjs')]) {
    await post('/issue/code');
    await disturb();
    const counts = await postMany('/attempt/ada');
    expect(counts.sort((a, b) => Number(a) - Number(b))).toEqual(counts.map(() => ++attempts));
    expect((await postMany('/redeem/code')).filter((code) => code !== null)).toEqual(['4711']);
  }
  expect(nodes.size).toBeGreaterThan(1);

  await post('/forgive/ada');
  expect(await post('/attempt/ada')).toBe(attempts);
  await post('/reset/ada');
  expect(await post('/attempt/ada')).toBe(1);
  expect(await post('/expired/code')).toEqual([null, null, null, 1, 1]);
});

/** Threads can begin at the same moment, which processes seldom do. SQLite's locks are the same for both. */
const opener = `const { parentPort, workerData: { url, folder, arrived, threads, rounds } } = require('node:worker_threads');
(async () => {
  const counts = [];
  for (let round = 0; round < rounds; round += 1) {
    process.env.VALUES_FILE = folder + '/' + round + '.db';
    if (Atomics.add(arrived, round, 1) + 1 === threads) Atomics.notify(arrived, round);
    for (let count; (count = Atomics.load(arrived, round)) < threads; ) Atomics.wait(arrived, round, count);
    counts.push(await import(url + '?' + round).then(({ add }) => add('ada', 1, 900_000).count, String));
  }
  parentPort.postMessage(counts);
})();`;

test('several workers can open a new file at once', async () => {
  const [threads, rounds] = [4, 100];
  const arrived = new Int32Array(new SharedArrayBuffer(4 * rounds));
  const workerData = { url: pathToFileURL(example).href, folder: temporaryFolder(), arrived, threads, rounds };
  const open = async (): Promise<unknown[]> =>
    (await once(new Worker(opener, { eval: true, execArgv: ['--no-warnings'], workerData }), 'message'))[0];
  const all = await Promise.all(Array.from({ length: threads }, open));
  for (let round = 0; round < rounds; round += 1)
    expect(all.map((counts) => counts[round]).sort()).toEqual([1, 2, 3, 4]);
});
