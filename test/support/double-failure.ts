import type { SpawnedCluster } from './cluster.ts';
import type { User } from './load/load.ts';
import { waitUntil } from './wait-until.ts';

/** How long the cluster must be idle before its count of lost sessions is exact, in milliseconds. */
const steadyMs = 1_500;

/** Waits until the status counts all `sessions` and has been stable for a while. */
export async function quiet(cluster: SpawnedCluster, sessions: number): Promise<void> {
  let since = performance.now();
  const isQuiet = async (): Promise<boolean> => {
    const { nodes, settled } = await cluster.status();
    const counted = nodes.reduce((sum, node) => sum + node.sessions.primary, 0);
    if (!settled || counted !== sessions) since = performance.now();
    return performance.now() - since > steadyMs;
  };
  await waitUntil(isQuiet, { what: `${sessions} sessions counted and quiet` });
}

/**
 * Stops the workers of these nodes in one moment, and returns their pids. The supervisor kills a stopped worker after 3 s, but none while
 * two are stopped. So a test that needs a worker to stay stopped stops a second one too.
 */
export async function stopAtOnce(cluster: SpawnedCluster, nodes: readonly string[]): Promise<readonly number[]> {
  const status = await cluster.status();
  const pids = nodes.map((node) => {
    const pid = status.nodes.find(({ id }) => id === node)?.pid;
    if (pid == null) throw new Error(`${node} has no process`);
    return pid;
  });
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  return pids;
}

/**
 * Kills several nodes at once, and resolves when the cluster has detected their deaths. It stops all of them first,
 * because otherwise one could take over from another between two signals.
 */
export async function killAtOnce(cluster: SpawnedCluster, nodes: readonly string[]): Promise<void> {
  const pids = await stopAtOnce(cluster, nodes);
  for (const pid of pids) process.kill(pid, 'SIGKILL');
  const areGone = async (): Promise<boolean> =>
    (await cluster.status()).nodes.every(({ pid }) => !pids.includes(pid ?? 0));
  await waitUntil(areGone, { what: `the deaths of ${nodes.join(' and ')} told` });
}

/** The state of the sessions of users who have each written once. */
export interface SessionAudit {
  /** The session is intact. */
  readonly kept: number;
  /** The session was lost, and the user got an empty one. */
  readonly fresh: number;
  readonly failed: number;
  /** The user got neither their own session nor an empty one. */
  readonly strange: number;
}

/** Reads every user's session. */
export async function auditSessions(users: readonly User[]): Promise<SessionAudit> {
  const counts = await Promise.all(
    users.map(async ({ client, check }) => {
      const response = await client.get('/api/counter').catch(() => null);
      if (response?.status !== 200) return 'failed';
      const count = Number(response.json().count);
      if (count === check.acknowledged) return 'kept';
      return count === 0 ? 'fresh' : 'strange';
    }),
  );
  const of = (kind: keyof SessionAudit): number => counts.filter((found) => found === kind).length;
  return { kept: of('kept'), fresh: of('fresh'), failed: of('failed'), strange: of('strange') };
}
