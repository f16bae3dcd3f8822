import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/cases/file-app.mjs', import.meta.url));
const told = ({ events }: SpawnedCluster) =>
  events.filter(({ msg }) => String(msg).includes('written by several processes'));

test("warns once, and names the manual's page, if two nodes overwrite one file, but not with a single node", async () => {
  const cluster = await startCluster({ app, nodes: 2 });
  const save = async (at: number) => (await fetch(`${cluster.url}/${at}`, { method: 'POST' })).text();
  await waitUntil(async () => {
    await save(told(cluster).length);
    return told(cluster).length > 0;
  });
  for (let at = 0; at < 20; at += 1) await save(at);
  expect(told(cluster)).toEqual([expect.objectContaining({ msg: expect.stringContaining('docs/compatibility.md') })]);

  const alone = await startCluster({ app, nodes: 1 });
  for (let at = 0; at < 5; at += 1) await fetch(`${alone.url}/${at}`, { method: 'POST' });
  await alone.stop();
  expect(told(alone)).toEqual([]);
});
