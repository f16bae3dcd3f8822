import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { createUsers, type User } from '../support/load/load.ts';
import { waitUntil } from '../support/wait-until.ts';

const wholeCore = fileURLToPath(new URL('../fixtures/whole-core.cjs', import.meta.url));

const nodeOf = async ({ client }: User): Promise<string> => (await client.get('/api/me')).json<{ node: string }>().node;

test('rebalancing moves some of eight busy users off their node with their sessions, and nobody else', async () => {
  const cluster = await startCluster({ nodes: 3, flags: ['--rebalance', 'on', `--node-args=--require ${wholeCore}`] });
  const users = await createUsers(cluster.url, 90);
  const homes = await Promise.all(users.map(nodeOf));
  const busy = users.filter((_, at) => homes[at] === 'n1').slice(0, 8);
  expect(busy).toHaveLength(8);

  let isOver = false;
  const loops = busy.map(async ({ client }) => {
    while (!isOver) await client.get('/block?ms=15&idle');
  });
  const happened = () => cluster.events.find(({ change }) => change === 'rebalance');
  await waitUntil(happened, { timeout: 80_000, what: 'users who are moved' });
  isOver = true;
  await Promise.all(loops);
  await cluster.settled();

  expect(happened()?.message).toMatch(/^n1 uses \d+ % of a core: its [1-7] busiest users go to n/);
  const now = await Promise.all(users.map(nodeOf));
  const moved = users.filter((_, at) => now[at] !== homes[at]);
  expect(moved.length).toBeGreaterThan(0);
  expect(moved.filter((user) => !busy.includes(user))).toEqual([]);
  expect((await cluster.status()).exceptions).toBe(moved.length);
  const counts = await Promise.all(users.map(async ({ client }) => (await client.get('/api/counter')).json().count));
  expect(counts).toEqual(Array(90).fill(1));
});
