import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../repository/tree.ts';
import { fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { eventsOf, openStream } from '../support/streams.ts';
import { waitUntil } from '../support/wait-until.ts';

const exampleOf = (name: string): string => readFileSync(join(repositoryRoot, 'docs/examples', name), 'utf8');

/** What the page leaves to its readers: a database, and routes that show the prices. */
const database = `import { readFileSync, writeFileSync } from 'node:fs';
export const readPrice = async () => Number(readFileSync('price', 'utf8'));
export const writePrice = async (_sku, price) => writeFileSync('price', String(price));
`;
const routes = `import { changePrice, priceOf } from './prices.mjs';
app.get('/price', async (_req, res) => res.set('node', process.env.LIMPET_NODE).json(await priceOf('A-17')));
app.post('/price', async (req, res) => res.json(await changePrice('A-17', Number(req.query.to))));
`;

/** The apps of the page in one, which also names its node in the answer. */
function writeApp(): string {
  const text = exampleOf('event-stream.mjs');
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  const named = text.replace("'cache-control': 'no-cache'", 'node: process.env.LIMPET_NODE');
  expect(named).not.toBe(text);
  writeFileSync(join(folder, 'app.mjs'), named + routes);
  writeFileSync(join(folder, 'prices.mjs'), exampleOf('prices.mjs'));
  writeFileSync(join(folder, 'database.mjs'), database);
  writeFileSync(join(folder, 'price'), '1');
  return folder;
}

interface Reader {
  readonly node: string;
  readonly heard: unknown[];
  readonly hasEnded: boolean;
  close(): void;
}

async function read(cluster: SpawnedCluster): Promise<Reader> {
  const stream = await openStream(`${cluster.url}/events`);
  const reader = {
    node: String(stream.headers['node']),
    heard: [] as unknown[],
    hasEnded: false,
    close: () => stream.destroy(),
  };
  const follow = async (): Promise<void> => {
    for await (const { data } of eventsOf(stream)) reader.heard.push(data);
  };
  void follow()
    .catch(() => {})
    .finally(() => {
      reader.hasEnded = true;
    });
  return reader;
}

/** A reader at each of the nodes. */
async function readEverywhere(cluster: SpawnedCluster, nodes: number): Promise<readonly Reader[]> {
  const readers = new Map<string, Reader>();
  await waitUntil(
    async () => {
      const reader = await read(cluster);
      if (readers.has(reader.node)) reader.close();
      else readers.set(reader.node, reader);
      return readers.size === nodes;
    },
    { what: `a stream from each of ${nodes} nodes` },
  );
  return [...readers.values()];
}

test("with the manual's examples on three nodes, streams get all news, also after a death, and caches keep no old price", async () => {
  const folder = writeApp();
  const cluster = await startCluster({ folder, app: 'app.mjs', nodes: 3 });
  const publish = async (text: string): Promise<void> => {
    const headers = { 'content-type': 'text/plain' };
    expect((await fetchOnce(`${cluster.url}/news`, { method: 'POST', headers, body: text })).status).toBe(202);
  };
  const hear = (readers: readonly Reader[], news: readonly string[]): Promise<unknown> =>
    waitUntil(() => readers.every(({ heard }) => heard.length >= news.length), { what: news.join() }).then(() => {
      expect(readers.map(({ heard }) => heard)).toEqual(readers.map(() => news));
    });

  const readers = await readEverywhere(cluster, 3);
  await publish('one');
  await hear(readers, ['one']);

  const priceAtEach = async (): Promise<readonly unknown[]> => {
    const prices = new Map<unknown, unknown>();
    await waitUntil(async () => {
      const { headers, body } = await fetchOnce(`${cluster.url}/price`);
      prices.set(headers['node'], JSON.parse(body));
      return prices.size === 3;
    });
    return [...prices.values()];
  };
  expect(await priceAtEach()).toEqual([1, 1, 1]);
  expect((await fetchOnce(`${cluster.url}/price?to=2`, { method: 'POST' })).status).toBe(200);
  await waitUntil(async () => (await priceAtEach()).every((price) => price === 2), {
    what: 'the new price everywhere',
  });

  const [first, ...others] = readers;
  await cluster.kill(first?.node ?? '');
  await waitUntil(() => first?.hasEnded, { what: 'the end of the dead node’s stream' });
  // Until then the POST could still be sent to the dying process, and get 502.
  await waitUntil(() => cluster.events.some(({ event }) => event === 'died'), { what: 'the proof of the death' });
  await publish('two');
  await hear(others, ['one', 'two']);

  await cluster.settled();
  const again = await readEverywhere(cluster, 3);
  await publish('three');
  await hear(again, ['three']);
  await hear(others, ['one', 'two', 'three']);
  for (const reader of [...others, ...again]) reader.close();
  expect(await cluster.stop()).toBe(0);
});
