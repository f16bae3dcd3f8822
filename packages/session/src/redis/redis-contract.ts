import type { RepositoryListener } from '../repository/contract.ts';
import type { Invalidations } from './redis-invalidations.ts';
import type { SendToServer } from './redis-tracking.ts';

export type RedisArgument = string | Buffer;

/** A connection to Redis, independent of the client library. In replies, strings are Buffers and a hash is a flat list. */
export interface RedisConnection {
  /** Null: the connection receives no invalidation messages. `servers`: the connected masters, by address. */
  readonly tracking: { readonly isCluster: boolean; servers(): readonly (readonly [string, SendToServer])[] } | null;
  /** Replaces the connection, so that its address is resolved again. Absent where the library finds the master itself. */
  reconnect?(): void;
  /** In a Cluster, `key` selects the master. */
  send(key: string, isReadonly: boolean, words: RedisArgument[]): Promise<unknown>;
  ping(): Promise<unknown>;
  /** All keys with the prefix, from every master. */
  keys(prefix: string): AsyncIterable<readonly string[]>;
  close(): Promise<void>;
}

export interface RedisListener extends Pick<RepositoryListener, 'trouble' | 'notice'> {
  readonly invalidations: Pick<Invalidations, 'changed' | 'lost' | 'flushed' | 'refused'>;
}

/** Returns at once; until the server is reached, commands wait or fail. */
export type ConnectRedis = (listener: RedisListener) => RedisConnection;
