import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client, fetchOnce } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { operate } from '../support/operate.ts';
import { spanOf } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('busy-app.mjs', import.meta.url));

test.each([
  [2, 'drain'],
  [1, 'restart'],
])('serves a backlog that is longer than the deadline, with %i nodes and a %s of n1', async (nodes, command) => {
  const cluster = await startCluster({ app, nodes, flags: ['--deadline', '15s', '--drain-time', '5m'] });
  const responses = Promise.all(
    Array.from({ length: 250 }, () => fetchOnce(`${cluster.url}/sleep?ms=${100 * nodes}`, { timeoutMs: 240_000 })),
  );
  await operate(cluster, command, 'n1');
  expect((await responses).filter(({ status }) => status !== 200).map(({ body }) => body)).toEqual([]);
});

test('kills no worker for a turn of many slow pages that is longer than --hang-timeout', async () => {
  useRealTimes();
  const cluster = await startCluster({ app, nodes: 1, flags: ['--hang-timeout', '10s'] });
  const users = Array.from({ length: 50 }, () => new Client(cluster.url));
  const clickAll = (path: string) => Promise.all(users.map((user) => user.get(path)));
  // Leaves a connection to the worker for each user, so that it reads all later pages in one turn.
  await clickAll('/wait?ms=1000');
  // The cluster becomes quiet, and the worker learns of its waking only after that turn.
  await spanOf(5_000);
  expect(new Set((await clickAll('/sleep?ms=400')).map(({ status }) => status))).toEqual(new Set([200]));
  expect(cluster.output()).not.toContain('hanging');
  for (const user of users) user.close();
});
