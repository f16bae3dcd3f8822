import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { fetchOnce } from '../../support/client.ts';
import { counterApp, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { createUsers } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { eventOf, killSupervisor, startAgain } from '../../support/reattachment.ts';
import { countOf, versionsSeen } from '../../support/versions.ts';
import { waitUntil } from '../../support/wait-until.ts';

test('the next supervisor sends nobody back to a replaced version whose nodes are ending, and takes the next deploy', async () => {
  const first = await startCluster({ nodes: 2, flags: ['--drain-time', '8s'] });
  const users = await createUsers(first.url, 40);
  const url = new URL('/echo', first.url).href.replace(/^http/, 'ws');
  for (let at = 0; at < 12; at += 1) {
    const socket = new WebSocket(url).on('error', () => {});
    await new Promise((resolve) => socket.once('open', resolve));
  }
  const deploy = runLimpet(['deploy', counterApp, '--over', '1s', '--run-dir', first.runDir], { timeoutMs: 60_000 });
  await waitUntil(async () => (await first.status()).versions.some(({ nodes }) => nodes.length === 0), {
    what: 'the old nodes to end',
    timeout: 30_000,
  });
  await killSupervisor(first);
  const second = await startAgain(first, { waitReady: false, flags: ['--drain-time', '8s'] });
  await waitUntil(() => eventOf(second, 'ready'), { what: 'the second supervisor' });
  let looks = 0;
  for (let isOver = false; !isOver; looks += 1) {
    const { versions, nodes } = await second.status();
    isOver = versions.length === 1 && nodes.length === 2;
    expect(countOf(await versionsSeen(second, users), 'v2')).toBe(users.length);
  }
  expect(looks).toBeGreaterThan(1);
  // Its supervisor was gone, so it could not say that all is well.
  expect((await deploy).code).toBe(1);
  expect((await second.status()).versions.map(({ name }) => name)).toEqual(['v2']);
});

test("counts no request of a node's earlier version for its next version, after the supervisor was replaced", async () => {
  const first = await startCluster({ nodes: 1 });
  await createUsers(first.url, 20);
  await operate(first, 'deploy', counterApp, '--over', '0s');
  await killSupervisor(first);
  const second = await startAgain(first, { nodes: 1 });
  await operate(second, 'deploy', counterApp, '--over', '0s');
  await fetchOnce(second.url);
  const version = await waitUntil(async () => (await second.status()).versions.find(({ requests }) => requests > 0));
  expect(version).toMatchObject({ name: 'v3', nodes: ['n1'], requests: 1 });
});
