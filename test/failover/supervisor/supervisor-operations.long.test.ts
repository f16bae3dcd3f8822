import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ViewHistory } from '../../../packages/supervisor/src/run-directory/view-history.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { checkAll, eventOf, killSupervisor, pidsOf, startAgain } from '../../support/reattachment.ts';
import { hangMs, statusEveryMs, waitUntil } from '../../support/wait-until.ts';

const modesOf = async (cluster: SpawnedCluster) =>
  (await cluster.status()).nodes.map(({ id, mode }) => `${id} ${mode}`);

test('the next supervisor keeps a drain and a scale, and can undo them', async () => {
  const first = await startCluster();
  const users = await createUsers(first.url, 30);
  await operate(first, 'scale', '5');
  await operate(first, 'drain', 'n2');
  await killSupervisor(first);
  const second = await startAgain(first, { waitReady: false });
  await waitUntil(() => eventOf(second, 'ready'), { what: 'the second start' });
  expect(await modesOf(second)).toEqual(['n1 ready', 'n2 drain', 'n3 ready', 'n4 ready', 'n5 ready']);
  expect(eventOf(second, 'adopted')?.differences).toEqual([]);
  await checkAll(users);
  await operate(second, 'undrain', 'n2');
  await waitUntil(async () => (await second.status()).nodes.every(({ health }) => health === 'alive'));
  await checkAll(users);
});

test('the next supervisor finishes a drain with 3,000 sessions, and loses nothing', async () => {
  const first = await startCluster();
  const users = await createUsers(first.url, 3_000);
  // The drain cannot end while these take over no sessions. One stopped worker alone would be killed as hung.
  const stopped = await Promise.all(['n1', 'n2'].map((node) => first.kill(node, 'SIGSTOP')));
  const drain = runLimpet(['drain', 'n3', '--run-dir', first.runDir], { timeoutMs: 60_000 });
  // The wish and the view are written one after the other, and the kill has to come after both.
  const desired = () => readFileSync(join(first.runDir, 'wishes.json'), 'utf8').includes('"drained":["n3"]');
  const readLeaving = () => new ViewHistory(join(first.runDir, 'views.json')).newest?.leaving;
  await waitUntil(() => desired() && readLeaving()?.length === 1, { what: 'the wish and its view' });
  await killSupervisor(first);
  for (const pid of stopped) process.kill(pid, 'SIGCONT');
  const leaving = readLeaving();
  await drain;
  const second = await startAgain(first, { waitReady: false });
  await waitUntil(() => eventOf(second, 'ready'), { what: 'the second start' });
  await waitUntil(async () => (await second.status()).nodes[2]?.pid === null, { timeout: 60_000, what: 'the drain' });
  expect(leaving).toEqual(['n3']);
  expect(await modesOf(second)).toEqual(['n1 ready', 'n2 ready', 'n3 drain', 'n4 ready']);
  for (let from = 0; from < users.length; from += 100) await checkAll(users.slice(from, from + 100));
});

test('the next supervisor finishes a rolling restart under load', async () => {
  const first = await startCluster();
  const load = startLoad(await createUsers(first.url, 40));
  const before = await pidsOf(first);
  const restart = runLimpet(['restart', '--run-dir', first.runDir], { timeoutMs: 60_000 });
  await waitUntil(async () => (await pidsOf(first)).some((pid) => !before.includes(pid)), {
    what: 'the first new one',
  });
  await killSupervisor(first);
  await restart;
  const second = await startAgain(first, { waitReady: false });
  await waitUntil(() => eventOf(second, 'ready'), { what: 'the second start' });
  await waitUntil(async () => (await pidsOf(second)).every((pid) => pid !== null && !before.includes(pid)), {
    timeout: before.length * hangMs,
    every: statusEveryMs,
    what: 'every worker to be a new one',
  });
  await second.settled();
  expect(await load.end()).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, notes: [] });
});
