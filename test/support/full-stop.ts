import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from './client.ts';
import type { LogLine, SpawnedCluster } from './cluster.ts';
import type { User } from './load/load.ts';
import { killAll } from './processes.ts';
import { waitUntil } from './wait-until.ts';

/** Lists the folder of saved sessions. */
export function savedFiles({ runDir }: Pick<SpawnedCluster, 'runDir'>): readonly string[] {
  const folder = join(runDir, 'sessions');
  return existsSync(folder) ? readdirSync(folder).sort() : [];
}

/** The newest event of this kind that the supervisor has logged. */
export const eventOf = ({ events }: SpawnedCluster, kind: string): LogLine | undefined =>
  events.filter(({ event }) => event === kind).at(-1);

/** A client with the same cookies, for the port of a restarted cluster. */
export function movedTo({ url }: SpawnedCluster, client: Client): Client {
  const moved = new Client(url);
  for (const [name, value] of client.cookies) moved.cookies.set(name, value);
  client.close();
  return moved;
}

export const usersAt = (cluster: SpawnedCluster, users: readonly User[]): readonly User[] =>
  users.map(({ client, check }) => ({ client: movedTo(cluster, client), check }));

/** SIGKILL for every process at once. */
export async function killEveryProcess(cluster: SpawnedCluster): Promise<void> {
  const none = (): boolean => {
    const pids = cluster.pids();
    killAll(pids);
    return pids.length === 0;
  };
  await waitUntil(none, { what: 'every process to be gone' });
}

/** The first segment of the log that a stop has saved. */
export const savedSegment = (cluster: SpawnedCluster): string =>
  join(cluster.runDir, 'sessions', savedFiles(cluster)[0] ?? '', 'logs', 'compacted-1', '00000001.log');
