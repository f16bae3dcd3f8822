import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

/** With 500 on each of six nodes, a fifth more or less is five standard deviations. */
const sessionCount = 3_000;

/** Waits until the status counts each session once, and about as many on each of `count` nodes. Returns their numbers. */
const evenShares = (cluster: SpawnedCluster, count: number): Promise<readonly number[]> =>
  vi.waitFor(
    async () => {
      const { nodes } = await cluster.status();
      expect(nodes.map(({ id }) => id)).toEqual(Array.from({ length: count }, (_, at) => `n${at + 1}`));
      const shares = nodes.map(({ sessions }) => sessions.primary);
      expect(shares.reduce((sum, share) => sum + share)).toBe(sessionCount);
      expect(shares.filter((share) => Math.abs((share * count) / sessionCount - 1) > 0.2)).toEqual([]);
      return shares;
    },
    { interval: 250 },
  );

/** Drains n2, and returns the status of that move at each look. Two stopped nodes hold it up until the first look, and neither is killed. */
async function watchDrain(cluster: SpawnedCluster) {
  const stopped = [await cluster.kill('n1', 'SIGSTOP'), await cluster.kill('n3', 'SIGSTOP')];
  const drained = operate(cluster, 'drain', 'n2');
  const look = async () => (await cluster.status()).moving;
  const seen = [];
  let moving = await waitUntil(look, { what: 'the drain' });
  for (const pid of stopped) process.kill(pid, 'SIGCONT');
  for (; moving !== null; moving = await look()) seen.push(moving);
  await drained;
  return seen;
}

test('reports how much of a drain is left, and gives each node its share when 4 nodes become 6, then 3, under load', async () => {
  const cluster = await startCluster({ nodes: 4 });
  const users = await createUsers(cluster.url, sessionCount);
  const [, total] = await evenShares(cluster, 4);
  const seen = await watchDrain(cluster);
  expect(seen[0]).toMatchObject({ node: 'n2', kind: 'drain', total });
  const left = seen.map((moving) => moving.left);
  expect(left[0]).toBeGreaterThan(0);
  expect(left).toEqual(left.toSorted((a, b) => b - a));
  await operate(cluster, 'undrain', 'n2');

  const load = startLoad(users.slice(0, 80));
  for (const nodes of [6, 3]) {
    await operate(cluster, 'scale', String(nodes));
    await evenShares(cluster, nodes);
  }
  const tally = await load.end();
  expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
  expect(load.otherFailures).toBe(0);
  expect((await cluster.status()).lastDeaths).toEqual([]);
});

test('the command that kills a node gets its response although the node is already stopping', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--drain-time', '10m'] });
  const url = new URL('/echo', cluster.url).href.replace(/^http/, 'ws');
  const sockets = Array.from({ length: 24 }, () => new WebSocket(url));
  await Promise.all(sockets.map((socket) => once(socket, 'open')));
  const pid = Number((await cluster.status()).nodes.find(({ id }) => id === 'n2')?.pid);
  const restart = operate(cluster, 'restart', 'n2');
  await waitUntil(async () => !(await cluster.status()).ring.includes('n2'), { what: 'n2 to leave' });
  // The worker must leave after the signal has come, and a stopped process shows that as pending.
  process.kill(pid, 'SIGSTOP');
  const killed = runLimpet(['kill', 'n2', '--signal', 'TERM', '--run-dir', cluster.runDir], { timeoutMs: 60_000 });
  await waitUntil(() => /^ShdPnd:.*[4-7c-f]\w{3}$/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')));
  for (const socket of sockets) socket.terminate();
  process.kill(pid, 'SIGCONT');
  // It leaves in order, so there is no failover to report.
  expect(await killed).toMatchObject({ code: 1, stderr: expect.stringContaining('LIMPET_NODE_DOWN') });
  await restart;
  expect((await cluster.settled()).nodes.map(({ id, health }) => [id, health])).toEqual([
    ['n1', 'alive'],
    ['n2', 'alive'],
  ]);
});
