import { fileURLToPath } from 'node:url';
import { type SpawnedCluster, type SpawnedClusterOptions, startCluster } from '../support/cluster.ts';

const preload = fileURLToPath(new URL('../fixtures/clocks/wrong-at-start.cjs', import.meta.url));

/** By how many hours a cluster's clock is ahead of the time of day: after a night's sleep, and after the time has been set back. */
export const gapsInHours = [-8, 8];

export async function startWithClockGap(
  hours: number,
  options: SpawnedClusterOptions,
  start = startCluster,
): Promise<SpawnedCluster> {
  const NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(preload)}`;
  const cluster = await start({ ...options, env: { ...options.env, NODE_OPTIONS, AHEAD_HOURS: String(hours) } });
  cluster.supervisor.kill('SIGURG');
  return cluster;
}
