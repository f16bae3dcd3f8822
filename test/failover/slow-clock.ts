import { fileURLToPath } from 'node:url';
import type { SpawnedCluster } from '../support/cluster.ts';

/** The environment of a cluster in which the pause before a trial request passes only by `skipSecond`. */
export const slowBalancerClock = {
  NODE_OPTIONS: `--require "${fileURLToPath(new URL('../fixtures/clocks/slow-balancer-clock.cjs', import.meta.url))}"`,
};

export async function skipSecond(cluster: SpawnedCluster): Promise<void> {
  for (const { pid } of (await cluster.status()).balancers) process.kill(Number(pid), 'SIGURG');
}
