import { existsSync, readFileSync } from 'node:fs';
import { LimpetError, type RepositoryAddress, type RepositoryHost } from '@limpet/core';
import { connectServer, optionsOf } from './redis-client.ts';
import { connectCluster } from './redis-cluster.ts';
import type { ConnectRedis } from './redis-contract.ts';
import { connectSentinels } from './redis-sentinels.ts';

/** Earlier versions speak RESP2 by default, which has no invalidation messages. */
const majorMin = 6;

/** Throws LIMPET_NO_CLIENT if node-redis, which only Redis users need, is not installed, and LIMPET_OLD_CLIENT if it is too old. */
export function assertLibrary(): void {
  let entry: string;
  try {
    entry = import.meta.resolve('@redis/client');
  } catch (cause) {
    throw new LimpetError('LIMPET_NO_CLIENT', { name: '@redis/client' }, cause);
  }
  const manifest = new URL('../package.json', entry);
  const { version } = existsSync(manifest) ? JSON.parse(readFileSync(manifest, 'utf8')) : { version: '' };
  if (Number.parseInt(version, 10) < majorMin)
    throw new LimpetError('LIMPET_OLD_CLIENT', { version, needed: majorMin });
}

/** Loads node-redis, to connect to one server, a Cluster, or the master that Sentinels know. */
export async function loadRedis(place: RepositoryAddress): Promise<ConnectRedis> {
  const library = await import('@redis/client');
  return (listener) => {
    const shared = optionsOf(library, place, listener);
    if (place.isCluster) return connectCluster(library, place, shared);
    return place.sentinel === null
      ? connectServer(library, place.hosts[0] as RepositoryHost, place.database, shared)
      : connectSentinels(library, place, place.sentinel, shared, listener);
  };
}
