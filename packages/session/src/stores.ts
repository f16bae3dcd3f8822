import { Repository, type Store } from '@limpet/core';
import { MemcachedRepository } from './memcached/memcached-repository.ts';
import { loadInjected } from './redis/injected-client.ts';
import { assertLibrary, loadRedis } from './redis/redis-connection.ts';
import { RedisRepository } from './redis/redis-repository.ts';
import { RedisSite, type SiteOptions } from './redis/redis-site.ts';
import type { RepositoryClient, RepositoryListener } from './repository/contract.ts';
import { RepositoryEngine, type RepositoryEngineOptions } from './repository/repository-engine.ts';

export type { RepositoryEngine, RepositoryEngineOptions } from './repository/repository-engine.ts';
export { SealedEngine } from './sealed/sealed-engine.ts';

/** Creates the engine for the repository at `place`, without waiting for a connection. */
export async function openRepository(
  place: Repository['place'],
  options: RepositoryEngineOptions,
): Promise<RepositoryEngine> {
  let engine: RepositoryEngine | null = null;
  const listener: RepositoryListener = {
    changed: (name) => engine?.changed(name),
    lost: () => engine?.lost(),
    emptied: () => engine?.emptied(),
    trouble: (why) => (engine === null ? options.report(`the external store: ${why}`) : engine.failed(why)),
    notice: options.report,
  };
  const client = await connect(place, listener, options);
  engine = new RepositoryEngine(options, client);
  return engine;
}

/** Throws LIMPET_NO_CLIENT if the store's client package is missing. Called once, before any process is started. */
export function assertStore(store: Store): void {
  if (store instanceof Repository && store.place.kind === 'redis') assertLibrary();
}

/** What every key of this store begins with. */
export const keyPrefixOf = (place: Repository['place']): string =>
  `${place.kind === 'module' ? '' : (place.prefix ?? '')}limpet:`;

/** Connects to what the machines share in the Redis at `place`, without waiting. */
export async function openSite(place: Repository['place'], options: SiteOptions): Promise<RedisSite> {
  const connectRedis = place.kind === 'module' ? await loadInjected(place.file) : await loadRedis(place);
  return new RedisSite(connectRedis, keyPrefixOf(place), place.kind !== 'module', options);
}

/** Expiry refreshes per idle timeout with memcached, where each rewrites the whole session. */
const usesPerIdle = 20;

async function connect(
  place: Repository['place'],
  listener: RepositoryListener,
  { idleMs, keys }: RepositoryEngineOptions,
): Promise<RepositoryClient> {
  const prefix = keyPrefixOf(place);
  if (place.kind === 'module') return new RedisRepository(await loadInjected(place.file), listener, prefix, keys);
  if (place.kind === 'redis') return new RedisRepository(await loadRedis(place), listener, prefix, keys);
  return new MemcachedRepository(place.hosts, prefix, idleMs / usesPerIdle, listener.trouble);
}
