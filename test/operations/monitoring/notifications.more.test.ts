import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { Inbox, ledgerOf } from '../../support/monitoring/inbox.ts';
import { operate } from '../../support/operate.ts';
import { startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/cases/faulty.cjs', import.meta.url));

test('the owner hears once of a crash and of a service that cannot start, and nothing of what was done on purpose', async () => {
  const inbox = new Inbox(`echo sending; ${Inbox.command}`);
  // As in a unit, the dashes keep Node from reading --env-file itself.
  const options = {
    app,
    nodes: 2,
    flags: inbox.flags,
    through: (words: readonly string[]) => words.toSpliced(1, 0, '--'),
  };
  const first = await startCluster(options);
  expect(await operate(first, 'notify', '--test')).toBe('sending\nthe command has succeeded (exit 0)\n');
  await operate(first, 'kill', 'n1');
  await operate(first, 'restart');
  expect(ledgerOf(first).topics).toEqual([]);

  await first.kill('n2');
  expect(await inbox.receive('worker-died')).toMatch(
    /^\S+: the worker of n2 has died \(SIGKILL\)\.\nOther nodes have taken over its visitors.*\nLogs: limpet logs n2 /,
  );
  await first.stop();

  // The command still gets its secret, although the missing env file is why the start fails.
  rmSync(inbox.envFile);
  for (const _ of [1, 2]) expect(await (await startAgain(first, { ...options, waitReady: false })).ended()).toBe(2);
  expect(await inbox.receive('start-failed')).toContain('Visitors cannot reach the site');
  writeFileSync(inbox.envFile, `INBOX=${inbox.file}\n`);
  const cluster = await startAgain(first, options);
  await inbox.receive('start-failed-resolved');

  // The hour of the first crash is not over.
  await cluster.kill('n1');
  await waitUntil(() => ledgerOf(cluster).topics.some(({ count }) => count === 1), { what: 'the count' });
  expect(await inbox.events(cluster)).toEqual(['test', 'worker-died', 'start-failed', 'start-failed-resolved']);
  expect(inbox.messages.map(({ uid }) => uid)).not.toContain(0);

  await cluster.settled();
  writeFileSync(join(cluster.folder, 'errors'), '');
  await Promise.all(Array.from({ length: 20 }, () => fetch(cluster.url)));
  await waitUntil(async () => (await operate(cluster, 'status')).includes('\nproblem: Most requests are failing\n'));
});

test('stored notifications are sent, counted and ended, with the stored copy of the command', async () => {
  const inbox = new Inbox();
  const folder = temporaryFolder();
  const runDir = join(folder, '.limpet');
  mkdirSync(runDir, { mode: 0o700 });
  for (const name of ['notifications.json', 'notify-command.json']) {
    const stored = readFileSync(
      new URL(`../../fixtures/stored-f349b88f/notifications/${name}`, import.meta.url),
      'utf8',
    );
    // The messages were sent more than an hour ago, whatever this machine's clock says.
    writeFileSync(
      join(runDir, name),
      stored.replace('/srv/shop/inbox', inbox.file).replace(/(?<="sentAtMs":)\d+/g, '1'),
    );
  }
  writeFileSync(join(folder, 'limpet.config.json'), '{ broken');
  expect((await runLimpet(['start'], { folder })).code).toBe(2);
  expect(await inbox.events({ runDir })).toEqual(['start-failed', 'worker-died']);
  expect(await inbox.receive('worker-died')).toContain('once more');
  rmSync(join(folder, 'limpet.config.json'));
  await startCluster({ app, nodes: 1, folder, flags: inbox.flags });
  for (const event of ['start-failed-resolved', 'job-failed-resolved']) await inbox.receive(event);
});
