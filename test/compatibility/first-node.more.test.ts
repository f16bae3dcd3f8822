import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';

const app = fileURLToPath(new URL('../apps/cases/first-run-app.mjs', import.meta.url));
const startsOf = ({ folder }: SpawnedCluster): readonly string[] =>
  readFileSync(join(folder, 'starts'), 'utf8').trimEnd().split('\n');

test('starts no second node before the first has finished its start, also after a failure and after all nodes have died', async () => {
  const cluster = await startCluster({ app, nodes: 3, appArguments: ['n1'] });
  const starts = startsOf(cluster);
  expect(starts.slice(0, 4)).toEqual(['begin n1', 'fail n1', 'begin n2', 'end n2']);
  expect(starts.filter((line) => line.startsWith('end'))).toHaveLength(3);

  writeFileSync(join(cluster.folder, 'starts'), '');
  await Promise.all(['n1', 'n2', 'n3'].map((node) => cluster.kill(node)));
  await cluster.settled();
  const again = startsOf(cluster);
  expect(again).toHaveLength(6);
  expect(again[1]).toBe(again[0]?.replace('begin', 'end'));
});

test('starts all nodes at once with --start-together', async () => {
  const cluster = await startCluster({ app, nodes: 3, flags: ['--start-together'], env: { WAITS_FOR: '2' } });
  const starts = startsOf(cluster);
  expect(starts.slice(0, 2).map((line) => line.split(' ')[0])).toEqual(['begin', 'begin']);
});
