import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

/** How often the main threads have waited for an event. */
const wakeUpsOf = (pids: readonly number[]): string =>
  pids.map((pid) => /^voluntary_ctxt_switches:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]).join();

describe.runIf(process.platform === 'linux')('an idle cluster', () => {
  let cluster: SpawnedCluster;
  let user: Client;
  beforeAll(async () => {
    cluster = await startClusterForFile({ nodes: 2 });
    user = new Client(cluster.url);
  });
  afterAll(() => endClusters());

  /** Writes to the session, and waits until the supervisor and the workers sleep for five turns of an active cluster. */
  async function writeAndRest(): Promise<{ readonly count: number; readonly pid: number }> {
    await cluster.settled();
    const { count, node } = (await user.post('/api/counter')).json();
    const { nodes, supervisor } = await cluster.status();
    const pids = [supervisor.pid, ...nodes.map(({ pid }) => Number(pid))];
    const isAsleep = async (): Promise<boolean> => {
      const before = wakeUpsOf(pids);
      await sleep(250);
      return wakeUpsOf(pids) === before;
    };
    await waitUntil(isAsleep, { what: 'the cluster to become idle' });
    return { count: Number(count), pid: Number(nodes.find(({ id }) => id === node)?.pid) };
  }

  const readCount = async (): Promise<unknown> => (await user.get('/api/counter')).json().count;

  test('replaces a killed worker without a request, and keeps its session', async () => {
    const { count, pid } = await writeAndRest();
    process.kill(pid, 'SIGKILL');
    await waitUntil(() => cluster.events.some(({ event, how }) => event === 'death' && how === 'SIGKILL'));
    expect(await readCount()).toBe(count);
  });

  test('kills a stopped worker for which a request waits, and serves that request', async () => {
    const { count, pid } = await writeAndRest();
    process.kill(pid, 'SIGSTOP');
    expect(await readCount()).toBe(count);
    expect((await cluster.status()).lastDeaths.at(-1)?.how).toMatch(/^killed, its process has been silent/);
  });

  test('shows new output, and restores a deleted session log', async () => {
    const { count, pid } = await writeAndRest();
    appendFileSync(join(cluster.runDir, 'logs', 'n1.log'), 'a line in the night\n');
    await waitUntil(() => cluster.output().includes('a line in the night'));
    const { folder } = JSON.parse(readFileSync(join(cluster.runDir, 'session-log.json'), 'utf8'));
    const { nodes } = await cluster.status();
    const logs = nodes.map(({ id, incarnation }) => resolve(cluster.runDir, folder, 'logs', `${id}.${incarnation}`));
    await writeAndRest();
    rmSync(resolve(cluster.runDir, folder), { recursive: true });
    await waitUntil(() => logs.every((log) => existsSync(join(log, 'state'))), { what: 'the logs to be restored' });
    for (const node of nodes) process.kill(Number(node.pid), 'SIGKILL');
    await waitUntil(() => cluster.events.some((line) => line.event === 'died' && line.pid === pid));
    await cluster.settled();
    expect(await readCount()).toBe(count + 1);
  });
});
