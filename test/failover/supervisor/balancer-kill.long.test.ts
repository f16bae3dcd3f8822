import { readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';

const established = '01';

/** Connections of clients to `port` that the process has accepted, from /proc. */
function connectionsOf(pid: number, port: number): number {
  const own = new Set<string>();
  for (const fd of readdirSync(`/proc/${pid}/fd`)) {
    try {
      own.add(/^socket:\[(\d+)\]$/.exec(readlinkSync(`/proc/${pid}/fd/${fd}`))?.[1] ?? '');
    } catch {
      // Closed meanwhile.
    }
  }
  const local = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const lines = readFileSync('/proc/net/tcp', 'utf8').trim().split('\n').slice(1);
  const sockets = lines
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[1]?.endsWith(local) && fields[3] === established && own.has(fields[9] ?? ''));
  // While other connections come and go, the table may repeat a line, or miss one.
  return new Set(sockets.map((fields) => fields[9])).size;
}

test('the kill of one of two balancers loses exactly its connections, and no new one is refused', async () => {
  const cluster = await startCluster({ balancers: 2 });
  const port = Number(new URL(cluster.url).port);
  const agent = new Agent({ keepAlive: false, maxSockets: 200 });
  const outcomes: string[] = [];
  const file = join(cluster.folder, 'respond');
  const open = Array.from({ length: 100 }, () =>
    fetchOnce(`${cluster.url}/until?${new URLSearchParams({ file })}`, { agent, timeoutMs: 2 * hangMs }).then(
      ({ status }) => outcomes.push(String(status)),
      (error: { readonly code?: string; readonly message: string }) => outcomes.push(error.code ?? error.message),
    ),
  );
  const { balancers } = await cluster.status();
  const pids = balancers.map(({ pid }) => Number(pid));
  let counts: readonly number[] = [];
  const hasAll = (): boolean => {
    counts = pids.map((pid) => connectionsOf(pid, port));
    return counts.reduce((sum, count) => sum + count, 0) === 100;
  };
  await waitUntil(hasAll, { what: '100 connections' });
  const theirs = Math.max(...counts);
  process.kill(pids[counts.indexOf(theirs)] ?? 0, 'SIGKILL');
  for (let at = 0; at < 100; at += 1) {
    expect((await fetchOnce(cluster.url, { headers: { connection: 'close' } })).status).toBe(200);
  }
  writeFileSync(file, '');
  await Promise.all(open);
  expect(outcomes.filter((outcome) => outcome === '200')).toHaveLength(100 - theirs);
  expect(outcomes.filter((outcome) => outcome === 'ECONNRESET')).toHaveLength(theirs);
  agent.destroy();
});
