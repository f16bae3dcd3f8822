import { classifyError, reasonOf, urlFaults } from '../repository/store-errors.ts';
import type { RedisConnection } from './redis-contract.ts';

/** So many keys do not all belong to one master of a Cluster by chance. */
const probes = 32;

/**
 * Rejects if the client talks to one server that cannot take all sessions: a master of a Cluster, or a Sentinel. A Cluster with one master,
 * and a proxy in front of one, can.
 */
export async function assertServesAllKeys(redis: RedisConnection, prefix: string): Promise<void> {
  if (redis.tracking?.isCluster) return;
  const keys = Array.from({ length: probes }, (_, at) => `${prefix}probe:${at}`);
  try {
    await Promise.all(keys.map((key) => redis.send(key, true, ['EXISTS', key])));
  } catch (error) {
    if (reasonOf(error).startsWith('MOVED')) throw classifyError(error);
    const server = String(await redis.send(prefix, true, ['INFO', 'server']).catch(() => ''));
    if (/^(?:redis|server)_mode:sentinel/m.test(server)) throw new Error(urlFaults.sentinel);
  }
}
