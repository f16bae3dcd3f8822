import { describe, expect, onTestFinished, test } from 'vitest';
import { transfersMax } from '../../packages/demo/src/bank/transfer.ts';
import { hasProgram, startMemcached, startRedis } from '../../packages/session/testing/server.ts';
import { Client } from '../support/client.ts';
import type { SpawnedCluster } from '../support/cluster.ts';
import { ideas, run, startDemo } from '../support/docs/readme-ideas.ts';
import { waitUntil } from '../support/wait-until.ts';

/** The rows of the README's table of ideas, run as they are written. Only the ports differ, and under a store the number of nodes. */

const commands = ideas.map((idea) => idea.command);
const [kill = '', scale = '', top = '', canary = '', redis = '', sealed = ''] = commands;
const memcached = redis.replace('redis://', 'memcached://');

const pages = ['/overview', '/balance', '/transactions', '/transfer', '/preferences'];

async function submit(user: Client, path: string, fields: Record<string, string>): Promise<void> {
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  expect((await user.post(path, String(new URLSearchParams(fields)), { headers })).status, path).toBe(303);
}

async function signIn({ url }: SpawnedCluster, account = 'ann'): Promise<Client> {
  const user = new Client(url);
  onTestFinished(() => user.close());
  await submit(user, '/sign-in', { account });
  return user;
}

/** Fails for a user who has been signed out. */
async function open(user: Client, path: string): Promise<string> {
  const { status, body } = await user.get(path);
  expect(status, path).toBe(200);
  return body;
}

const findNode = async (user: Client): Promise<string> => JSON.parse(await open(user, '/api/me')).node;
const seesCanary = async (user: Client): Promise<boolean> =>
  (await open(user, '/preferences')).includes('app <b>v2</b>');

/** Makes the largest session that the forms allow, and opens every page before and after a kill. */
async function useEveryPage(cluster: SpawnedCluster, { survivesKill = true } = {}): Promise<void> {
  const longName = '海'.repeat(40);
  const user = await signIn(cluster, longName);
  const linked = [...(await open(user, '/overview')).matchAll(/<a href="(\/\w+)"/g)].map(([, path]) => path);
  expect(linked).toEqual(pages);
  await submit(user, '/preferences', { theme: 'light', amounts: 'comma', rows: '5' });
  for (let count = 0; count <= transfersMax; count += 1)
    await submit(user, '/transfer', { key: String(count).padEnd(64, 'k'), payee: longName, amount: '1.50' });
  for (const path of pages) await open(user, path);
  if (!survivesKill) return;
  await cluster.kill(await findNode(user));
  for (const path of pages) await open(user, path);
  expect(await open(user, '/transactions')).toContain('-1,50');
}

describe("the README's ideas", () => {
  test('have no command that these tests leave out', () => {
    expect(commands).toEqual(Array(6).fill(expect.stringMatching(/^npm /)));
  });

  test('show a kill, more nodes, the largest session and a canary on the running demo', async () => {
    const cluster = await startDemo('npm start', 4);
    const reader = await signIn(cluster);
    await open(reader, '/overview');
    // In place of the sessions of `npm run load`.
    const users: Client[] = [];
    while (users.length < 200) users.push(await signIn(cluster));
    const before = await Promise.all(users.map(findNode));

    expect(await run(cluster, kill)).toMatch(/\d+ sessions moved to n\d \(\d+\), n\d \(\d+\) and n\d \(\d+\)/);

    await run(cluster, scale);
    await waitUntil(
      async () => {
        const moved = (await Promise.all(users.map(findNode))).filter((node, at) => node !== before[at]);
        return [...new Set(moved)].sort().join() === 'n5,n6';
      },
      { what: 'users at both new nodes, and all others where they were' },
    );

    expect(await run(cluster, top)).toMatch(/attributes\n\w+ +n\d +[\d,]+ +summary /);

    await run(cluster, canary);
    expect(await Promise.all(users.map(seesCanary))).not.toContain(true);
    const seen = new Set<boolean>();
    for (let count = 0; count < 30; count += 1) {
      const user = await signIn(cluster);
      const first = await seesCanary(user);
      expect(await seesCanary(user)).toBe(first);
      seen.add(first);
    }
    expect(seen.size).toBe(2);
    await run(cluster, 'npm stop');
  });
});

describe('every page of the demo', () => {
  test.each(['buddy', 'memory'])('opens with --store %s', async (store) => {
    const cluster = await startDemo(`npm start -- --store ${store}`, 2);
    await useEveryPage(cluster, { survivesKill: store !== 'memory' });
    await run(cluster, 'npm stop');
  });

  for (const [program, start, command] of [
    ['redis-server', startRedis, redis],
    ['memcached', startMemcached, memcached],
  ] as const)
    test.skipIf(!hasProgram(program))(`opens with its session in ${program}`, async () => {
      const server = await start();
      onTestFinished(() => server.stop());
      const cluster = await startDemo(`${command}:${server.port}`, 2);
      await useEveryPage(cluster);
      expect(await run(cluster, 'npm run status')).toContain(`127.0.0.1:${server.port}`);
      await run(cluster, 'npm stop');
    });

  test('opens with sealed cookies, while no node holds a session', async () => {
    const cluster = await startDemo(sealed, 2);
    await useEveryPage(cluster);
    expect((await cluster.settled()).nodes.map(({ sessions }) => sessions.primary)).toEqual([0, 0]);
    await run(cluster, 'npm stop');
  });
});
