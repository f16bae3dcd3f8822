import { LimpetError, type RepositoryAddress, type RepositoryHost } from '@limpet/core';
import { connectServer, optionsOf } from './redis-client.ts';
import { connectCluster } from './redis-cluster.ts';
import type { ConnectRedis } from './redis-repository.ts';
import { connectSentinels } from './redis-sentinels.ts';

/** Throws LIMPET_NO_CLIENT if node-redis, which only Redis users need, is not installed. */
export function assertLibrary(): void {
  try {
    import.meta.resolve('@redis/client');
  } catch (cause) {
    throw new LimpetError('LIMPET_NO_CLIENT', { name: '@redis/client' }, cause);
  }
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
