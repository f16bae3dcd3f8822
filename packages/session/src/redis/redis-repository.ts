import { createHash, randomBytes } from 'node:crypto';
import { placementOf, type SessionId } from '@limpet/core';
import type {
  RepositoryClient,
  RepositoryListener,
  StoredFields,
  StoredVersion,
  VersionWrite,
} from '../repository/contract.ts';
import { classifyError, Rejection } from '../repository/store-errors.ts';
import { appField, appKeptMs, RedisApps } from './redis-apps.ts';
import { Invalidations, type Markers } from './redis-invalidations.ts';
import { endScript, extendScript, type Script, tableScript, writeScript } from './redis-scripts.ts';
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

const markerLifeMs = 300_000;
/** The shortest time between two reconnects to a server that stays read-only. */
const reconnectEveryMs = 1_000;
/** How often this cluster's keys are announced. */
const announceEveryMs = 10_000;
const markField = 'mark';
/** How many sessions `endAll` checks concurrently. */
const keysPerScript = 100;

const otherKeys =
  'another cluster uses this Redis with other session keys, so its users are signed out here: if it runs the same app, give both the same --secret-file; if not, add ?prefix=<name>: to the URL of one';

const word = (value: Uint8Array): Buffer => Buffer.from(value.buffer, value.byteOffset, value.byteLength);

function wordsOf(fields: StoredFields): RedisArgument[] {
  const words: RedisArgument[] = [];
  for (const [field, value] of fields) words.push(field, word(value));
  return words;
}

/**
 * Stores each session in Redis or Valkey as a hash with a field per attribute. The write script compares versions on the server. Keys
 * contain only a digest of the id, so reading them does not allow hijacking a session.
 */
export class RedisRepository implements RepositoryClient {
  readonly usedEveryMs = 1_000;
  readonly #prefix: string;
  readonly #apps: RedisApps;
  readonly #redis: RedisConnection;
  readonly #listener: RepositoryListener;
  readonly #invalidations: Invalidations;
  /** Scripts that wait for their reply. */
  readonly #inFlight = new Set<Promise<unknown>>();
  #reconnecting: Promise<void> | null = null;
  readonly #said = new Set<string>();
  #announceAtMs = 0;
  #isClosed = false;
  #reconnectedAtMs = Number.NEGATIVE_INFINITY;

  constructor(connect: ConnectRedis, listener: RepositoryListener, prefix: string, keys: readonly Uint8Array[]) {
    this.#listener = listener;
    this.#prefix = prefix;
    const table = `${prefix}apps`;
    this.#apps = new RedisApps(keys, {
      read: async () => new Map([...(await this.#hash(table))].map(([field, value]) => [field, String(value)])),
      write: (fields) => this.#run(tableScript, [table], [String(Date.now() + appKeptMs), ...fields.flat()]),
      now: () => Date.now(),
    });
    this.#invalidations = new Invalidations(listener, {
      servers: () => new Map(this.#redis.tracking?.servers()),
      markers: () => this.#markers(),
    });
    this.#redis = connect({ ...listener, invalidations: this.#invalidations });
  }

  get isTracking(): boolean {
    return this.#redis.tracking !== null && this.#invalidations.isReliable;
  }

  /** The placement is the hash tag. A regenerated id keeps it, so both ids are in one Cluster slot and one script can write both. */
  nameOf(id: SessionId): string {
    const placement = Buffer.from(placementOf(id)).toString('base64url');
    const digest = createHash('sha256').update(id).digest('base64url').slice(0, 27);
    return `${this.#prefix}{${placement}}${digest}`;
  }

  load(id: SessionId): Promise<StoredVersion | null> {
    return this.#load(this.nameOf(id));
  }

  async *list(): AsyncGenerator<StoredVersion> {
    const owns = await this.#apps.owns();
    for await (const keys of this.#keys()) {
      for (const stored of await Promise.all(keys.map((key) => this.#load(key)))) {
        const app = stored?.fields.get(appField);
        if (stored !== null && owns(app && word(app).toString())) yield stored;
      }
    }
  }

  async #load(key: string): Promise<StoredVersion | null> {
    const hash = await this.#hash(key);
    const { pendingFlush } = this.#invalidations;
    if (hash.size === 0 && pendingFlush !== null) return pendingFlush.then(() => this.#load(key));
    const mark = hash.get(markField)?.toString();
    hash.delete(markField);
    // Copied, because a slice would keep the whole reply buffer in memory.
    const fields = new Map([...hash].map(([field, value]) => [field, new Uint8Array(value)]));
    return mark === undefined ? null : { mark, fields };
  }

  async write(id: SessionId, write: VersionWrite): Promise<'done' | 'conflict'> {
    const { from, mark, set, remove, isWhole, endsAt, replaces } = write;
    const keys = [this.nameOf(id), ...(replaces === null ? [] : [this.nameOf(replaces.id)])];
    const words = [from ?? '', mark, String(endsAt), isWhole ? '1' : '0', String(remove.size), ...remove];
    const replaced = replaces === null ? [] : [replaces.mark, String(replaces.endsAt), ...wordsOf(replaces.set)];
    const reply = await this.#run(writeScript, keys, [
      ...words,
      String(set.size + 1),
      ...this.#labelled(set),
      ...replaced,
    ]);
    return reply === 1 ? 'done' : 'conflict';
  }

  async extend(id: SessionId, endsAt: number, set: StoredFields): Promise<string | null> {
    const reply = await this.#run(extendScript, [this.nameOf(id)], [String(endsAt), ...this.#labelled(set)]);
    return reply === null || reply === undefined ? null : String(reply);
  }

  async ping(): Promise<void> {
    await this.#redis.ping().catch(this.#fail);
    if (this.#redis.tracking !== null) this.#invalidations.check();
    if (performance.now() >= this.#announceAtMs) this.#announce().catch(() => {});
  }

  async #announce(): Promise<void> {
    this.#announceAtMs = performance.now() + announceEveryMs;
    if (await this.#apps.announce()) this.#sayOnce(otherKeys);
  }

  #sayOnce(text: string): void {
    if (!this.#said.has(text)) this.#listener.notice(text);
    this.#said.add(text);
  }

  #labelled(fields: StoredFields): RedisArgument[] {
    return [...wordsOf(fields), appField, this.#apps.own];
  }

  async *endAll(field: string, matches: (value: Uint8Array) => boolean, endsAt: number): AsyncGenerator<string> {
    const owns = await this.#apps.owns();
    const end = async (key: string): Promise<boolean> => {
      const value = (await this.#read(key, ['HGET', key, field])) as Buffer | null;
      if (value === null || !matches(value)) return false;
      if (!owns(((await this.#read(key, ['HGET', key, appField])) as Buffer | null)?.toString())) return false;
      // A unique version stamp, so that every process that has cached the session notices the change.
      const mark = `0 ended-${randomBytes(12).toString('hex')}`;
      return (await this.#run(endScript, [key], [mark, String(endsAt)])) === 1;
    };
    for await (const keys of this.#keys()) {
      for (let at = 0; at < keys.length; at += keysPerScript) {
        const batch = keys.slice(at, at + keysPerScript);
        const ended = await Promise.all(batch.map(end));
        yield* batch.filter((_, one) => ended[one]);
      }
    }
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#redis.close();
  }

  readonly #fail = (cause: unknown): never => {
    const error = classifyError(cause);
    // Replies begin with a code. The connection reports its own errors, with a better reason than its commands get.
    if (/^[A-Z]{3,} /.test(error.message)) this.#listener.trouble(error.message);
    throw error;
  };

  #read(key: string, words: RedisArgument[]): Promise<unknown> {
    return this.#redis.send(key, true, words).catch(this.#fail);
  }

  async #hash(key: string): Promise<Map<string, Buffer>> {
    const flat = (await this.#read(key, ['HGETALL', key])) as readonly Buffer[];
    const hash = new Map<string, Buffer>();
    for (let at = 0; at + 1 < flat.length; at += 2) hash.set(String(flat[at]), flat[at + 1] as Buffer);
    return hash;
  }

  async *#keys(): AsyncGenerator<readonly string[]> {
    try {
      yield* this.#redis.keys(`${this.#prefix}{`);
    } catch (error) {
      this.#fail(error);
    }
  }

  #markers(): Markers | null {
    if (this.#redis.tracking?.isCluster) return null;
    const endsAt = (): string => String(Date.now() + markerLifeMs);
    return {
      create: async () => {
        const key = `${this.#prefix}marker:${randomBytes(12).toString('base64url')}`;
        // A whole write that removes a field runs every command of the script, so a missing permission is logged at the start.
        await this.#run(writeScript, [key], ['', 'marker', endsAt(), '1', '1', markField, '0']);
        return key;
      },
      extend: async (key) => (await this.#run(extendScript, [key], [endsAt()])) !== null,
    };
  }

  /** After READONLY the script runs once more on a new connection: the DNS name or the proxy may lead to the new master by now. */
  async #run(script: Script, keys: readonly string[], words: readonly RedisArgument[]): Promise<unknown> {
    try {
      return await this.#runOnce(script, keys, words);
    } catch (error) {
      const isDemoted = error instanceof Rejection && error.reason === 'store-read-only';
      const isDue = performance.now() > this.#reconnectedAtMs + reconnectEveryMs;
      if (!isDemoted || !isDue || this.#redis.reconnect === undefined) throw error;
      this.#reconnecting ??= this.#reconnect();
      return await this.#runOnce(script, keys, words);
    }
  }

  async #runOnce(script: Script, keys: readonly string[], words: readonly RedisArgument[]): Promise<unknown> {
    if (this.#reconnecting !== null) await this.#reconnecting;
    const reply = this.#evaluate(script, keys, words);
    this.#inFlight.add(reply);
    try {
      return await reply;
    } catch (error) {
      return this.#fail(error);
    } finally {
      this.#inFlight.delete(reply);
    }
  }

  /** Waits for the replies under way first: the outcome of a write that is cut off is unknown. */
  async #reconnect(): Promise<void> {
    await Promise.allSettled([...this.#inFlight, this.#invalidations.pendingFlush]);
    this.#reconnecting = null;
    this.#reconnectedAtMs = performance.now();
    if (!this.#isClosed) this.#redis.reconnect?.();
  }

  /** Tries EVALSHA first. A new or restarted server does not know the script and gets its text. */
  async #evaluate({ sha, text }: Script, keys: readonly string[], words: readonly RedisArgument[]): Promise<unknown> {
    const [key = ''] = keys;
    const rest = [String(keys.length), ...keys, ...words];
    try {
      return await this.#redis.send(key, false, ['EVALSHA', sha, ...rest]);
    } catch (error) {
      if (!(error instanceof Error) || !error.message.startsWith('NOSCRIPT')) throw error;
      return await this.#redis.send(key, false, ['EVAL', text, ...rest]);
    }
  }
}
