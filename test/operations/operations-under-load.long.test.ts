import { expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { createUsers, type RunningLoad, startLoad } from '../support/load/load.ts';
import { operate } from '../support/operate.ts';

async function expectUnharmed(load: RunningLoad): Promise<void> {
  const tally = await load.end();
  expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
  expect(load.otherFailures).toBe(0);
  expect(tally.acknowledged).toBeGreaterThan(100);
}

test('operations: drain, undrain, restart --rolling, scale under load: no request fails, no session is lost', async () => {
  const cluster = await startCluster({ nodes: 3 });
  const load = startLoad(await createUsers(cluster.url, 60));
  const pidOf = async (node: string) => (await cluster.status()).nodes.find(({ id }) => id === node)?.pid ?? null;

  expect(await operate(cluster, 'drain', 'n2')).toMatch(/n2 is drained and down/);
  const drained = await cluster.status();
  expect(drained.nodes.map(({ id, pid, mode }) => [id, pid !== null, mode])).toEqual([
    ['n1', true, 'ready'],
    ['n2', false, 'drain'],
    ['n3', true, 'ready'],
  ]);
  expect(drained.lastDeaths).toEqual([]);

  expect(await operate(cluster, 'undrain', 'n2')).toMatch(/n2 is back in service/);
  const before = [await pidOf('n1'), await pidOf('n2'), await pidOf('n3')];
  await operate(cluster, 'restart', '--rolling');
  const after = await cluster.status();
  expect(after.nodes.map(({ health, mode }) => [health, mode])).toEqual(Array(3).fill(['alive', 'ready']));
  for (const { pid } of after.nodes) expect(before).not.toContain(pid);

  await operate(cluster, 'scale', '2');
  expect((await cluster.status()).nodes.map(({ id }) => id)).toEqual(['n1', 'n2']);
  expect((await cluster.status()).lastDeaths).toEqual([]);
  await expectUnharmed(load);
});

test('operations: a node is paused: seen by all, and goes on where it stood', async () => {
  // The only node is not killed as hung, however long the commands take.
  const cluster = await startCluster({ nodes: 1 });
  const before = await cluster.status();
  await operate(cluster, 'pause', 'n1');
  const paused = await cluster.status();
  await operate(cluster, 'resume', 'n1');
  const after = await cluster.settled();
  expect([before, paused, after]).toMatchObject([false, true, false].map((paused) => ({ nodes: [{ paused }] })));
  expect(after.nodes.map(({ pid }) => pid)).toEqual(before.nodes.map(({ pid }) => pid));
});

test('operations: names and numbers that mean nothing: exit 2, or 1 when only the cluster can tell', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const codeOf = async (...words: string[]) =>
    (await runLimpet([...words, '--run-dir', cluster.runDir], { folder: cluster.folder })).code;
  expect(await codeOf('drain', 'two')).toBe(2);
  expect(await codeOf('drain', 'n9')).toBe(1);
  expect(await codeOf('scale', '0')).toBe(2);
  expect(await codeOf('restart', 'two')).toBe(2);
});
