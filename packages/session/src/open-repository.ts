import { Repository, type Store } from '@limpet/core';
import { MemcachedRepository } from './memcached/memcached-repository.ts';
import { loadInjected } from './redis/injected-client.ts';
import { assertLibrary, loadRedis } from './redis/redis-connection.ts';
import { RedisRepository } from './redis/redis-repository.ts';
import type { RepositoryClient, RepositoryListener } from './repository/contract.ts';
import { RepositoryEngine, type RepositoryEngineOptions } from './repository/repository-engine.ts';

export type { RepositoryEngine, RepositoryEngineOptions } from './repository/repository-engine.ts';

/** The engine of a process whose sessions are in the repository at `place`. Resolves before the repository is reached. */
export async function openRepository(
  place: Repository['place'],
  options: RepositoryEngineOptions,
): Promise<RepositoryEngine> {
  let engine: RepositoryEngine | null = null;
  const listener: RepositoryListener = {
    changed: (name) => engine?.changed(name),
    lost: () => engine?.lost(),
    emptied: () => engine?.emptied(),
    trouble: (why) => (engine === null ? options.tell(`the repository: ${why}`) : engine.failed(why)),
    notice: options.tell,
  };
  const client = await connect(place, listener, options.idleMs);
  engine = new RepositoryEngine(options, client);
  return engine;
}

/** Throws LIMPET_NO_CLIENT when a package is missing that the store needs: said once, before any process is started. */
export function assertStore(store: Store): void {
  if (store instanceof Repository && store.place.kind === 'redis') assertLibrary();
}

/** Uses of a session that are noted by writing all of it are noted less often, in parts of the idle limit. */
const usesPerIdle = 20;

async function connect(
  place: Repository['place'],
  listener: RepositoryListener,
  idleMs: number,
): Promise<RepositoryClient> {
  if (place.kind === 'module') return new RedisRepository(await loadInjected(place.file), listener);
  if (place.kind === 'redis') return new RedisRepository(await loadRedis(place), listener);
  return new MemcachedRepository(place.hosts, idleMs / usesPerIdle, listener.trouble);
}
