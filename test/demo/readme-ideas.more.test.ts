import { describe, expect, onTestFinished, test } from 'vitest';
import { hasProgram, startRedis } from '../../packages/session/testing/server.ts';
import type { Client } from '../support/client.ts';
import { ideas, run, startDemo } from '../support/docs/readme-ideas.ts';
import { waitUntil } from '../support/wait-until.ts';
import { findNode, open, signIn, useEveryPage, useEveryPageWith } from './demo-user.ts';

/** The rows of the README's table of ideas, run as they are written. Only the ports differ, and under a store the number of nodes. */

const commands = ideas.map((idea) => idea.command);
const [kill = '', scale = '', top = '', canary = '', redis = '', sealed = ''] = commands;

const seesCanary = async (user: Client): Promise<boolean> =>
  (await open(user, '/preferences')).includes('app <b>v2</b>');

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
  test('opens with --store buddy', async () => {
    const cluster = await startDemo('npm start -- --store buddy', 2);
    await useEveryPage(cluster);
    await run(cluster, 'npm stop');
  });

  test.skipIf(!hasProgram('redis-server'))('opens with its session in redis-server', async () => {
    const server = await startRedis();
    onTestFinished(() => server.stop());
    await useEveryPageWith(redis, server.port);
  });

  test('opens with sealed cookies, while no node holds a session', async () => {
    const cluster = await startDemo(sealed, 2);
    await useEveryPage(cluster);
    expect((await cluster.settled()).nodes.map(({ sessions }) => sessions.primary)).toEqual([0, 0]);
    await run(cluster, 'npm stop');
  });
});
