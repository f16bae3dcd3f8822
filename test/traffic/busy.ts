// For the tests that keep the node of busy-app.mjs busy.
import { fetchOnce } from '../support/client.ts';
import type { SpawnedCluster } from '../support/cluster.ts';
import { statusEveryMs, waitUntil } from '../support/wait-until.ts';

export async function readMetric({ adminUrl }: SpawnedCluster, name: string): Promise<number> {
  const lines = (await fetchOnce(`${adminUrl}/metrics`)).body.split('\n');
  return lines.reduce((sum, line) => sum + (line.startsWith(`${name}{`) ? Number(line.split(' ').at(-1)) : 0), 0);
}

export const untilInFlight = (at: SpawnedCluster, count: number): Promise<boolean> =>
  waitUntil(async () => (await readMetric(at, 'limpet_requests_in_flight')) === count, {
    what: `${count} requests in flight`,
    every: statusEveryMs,
  });

export const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
