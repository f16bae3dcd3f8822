import { createHash, randomBytes } from 'node:crypto';
import { placementOf, readIdleTimeout, type SessionId } from '@limpet/core';
import type {
  FormerStoreSessions,
  RecordedUse,
  RepositoryClient,
  RepositoryListener,
  StoredFields,
  StoredVersion,
  VersionWrite,
} from '../repository/contract.ts';
import { classifyError, Rejection } from '../repository/store-errors.ts';
import { encodeHead, headField, idleTimeoutField, shiftTimes } from '../repository/stored-record.ts';
import { ConnectRedisSessions } from './connect-redis.ts';
import { appField, appKeptMs, RedisApps } from './redis-apps.ts';
import { RedisClock } from './redis-clock.ts';
import type { ConnectRedis, RedisArgument, RedisConnection } from './redis-contract.ts';
import { departedField, RedisDeparture } from './redis-departure.ts';
import { idField, sealId, unsealId } from './redis-ids.ts';
import { Invalidations, type Markers } from './redis-invalidations.ts';
import { assertServesAllKeys } from './redis-mode.ts';
import { copyMarkScript, endScript, extendScript, type ScriptCall, tableScript, writeScript } from './redis-scripts.ts';

const markerLifeMs = 300_000;
/** The shortest time between two reconnects to a server that stays read-only. */
const reconnectEveryMs = 1_000;
/** How often this cluster's keys are announced. */
const announceEveryMs = 10_000;
const markField = 'mark';
/** How many sessions `endAll` checks concurrently. */
const keysPerScript = 100;

const replacesNone = { replacedMark: '', replacedEndsAt: '', replacedFields: [] };

const otherKeys =
  'another cluster uses this Redis with other session keys, so its users are signed out here: if it runs the same app, give both the same --secret-file; if not, add ?prefix=<name>: to the URL of one';

const evicts = (policy: string): string =>
  `maxmemory-policy is ${policy}, so a full Redis signs users out and forgets sign-outs: set it to noeviction`;

const word = (value: Uint8Array): Buffer => Buffer.from(value.buffer, value.byteOffset, value.byteLength);

/**
 * Stores each session in Redis or Valkey as a hash with a field per attribute. The write script compares versions on the server. Keys
 * contain only a digest of the id, so reading them does not allow hijacking a session.
 */
export class RedisRepository implements RepositoryClient {
  readonly usedEveryMs = 1_000;
  /** Every sign-out takes this much longer, and a worker that is further from Redis reads each time. All releases must agree on it. */
  readonly leaseMs = 50;
  readonly former: FormerStoreSessions;
  readonly #macKeys: readonly Uint8Array[];
  readonly #clock: RedisClock;
  readonly #prefix: string;
  readonly #apps: RedisApps;
  readonly #departure: RedisDeparture;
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
    this.#macKeys = keys;
    this.#clock = new RedisClock(
      (key, words) => this.#redis.send(key ?? prefix, true, words),
      (text) => this.#sayOnce(text),
    );
    const table = `${prefix}apps`;
    this.#apps = new RedisApps(keys, {
      read: async () => new Map([...(await this.#hash(table))].map(([field, value]) => [field, String(value)])),
      write: (fields) =>
        this.#run(tableScript({ endsAt: this.#time(Date.now() + appKeptMs), fields: fields.flat() }), [table]),
      now: () => this.#clock.now(),
    });
    this.#departure = new RedisDeparture(this.#apps);
    this.former = new ConnectRedisSessions({
      redis: () => this.#redis,
      apps: this.#apps,
      clock: this.#clock,
      ownPrefix: prefix,
      hasOwnSessions: () => this.#hasSessions(),
      sayOnce: (text) => this.#sayOnce(text),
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

  loadDeparted(id: SessionId): Promise<StoredVersion | null> {
    return this.#load(this.nameOf(id), true);
  }

  async loadNamed(name: string): Promise<StoredVersion | null> {
    return name.startsWith(`${this.#prefix}{`) ? await this.#load(name) : null;
  }

  async depart(): Promise<void> {
    await this.#departure.announce();
    for await (const keys of this.#ownKeys())
      await Promise.all(keys.map((key) => this.#run(copyMarkScript({ field: departedField }), [key])));
  }

  async #hasSessions(): Promise<boolean> {
    for await (const keys of this.#ownKeys()) if (keys.length > 0) return true;
    return false;
  }

  /** The keys of this app's sessions and tombstones. */
  async *#ownKeys(): AsyncGenerator<readonly string[]> {
    const owns = await this.#apps.owns();
    for await (const keys of this.#keys()) {
      const apps = await Promise.all(keys.map((key) => this.#read(key, ['HGET', key, appField])));
      yield keys.filter((_, at) => owns(apps[at]?.toString()));
    }
  }

  async *list(): AsyncGenerator<StoredVersion & { readonly name: string }> {
    const owns = await this.#apps.owns();
    for await (const keys of this.#keys()) {
      for (const [at, stored] of (await Promise.all(keys.map((key) => this.#load(key)))).entries()) {
        const [app, sealed, key = ''] = [stored?.fields.get(appField), stored?.fields.get(idField), keys[at]];
        const id = sealed && unsealId(sealed, key, this.#macKeys).find((one) => this.nameOf(one) === key);
        if (stored !== null && owns(app && word(app).toString())) yield { ...stored, id, name: key };
      }
    }
  }

  async #load(key: string, withDeparted = false): Promise<StoredVersion | null> {
    if (this.#clock.isUnknown) await this.#clock.measure();
    const [hash, endsAt] = await Promise.all([this.#hash(key), this.#clock.endOf(key)]);
    const { pendingFlush } = this.#invalidations;
    if (hash.size === 0 && pendingFlush !== null) return pendingFlush.then(() => this.#load(key, withDeparted));
    const mark = hash.get(markField)?.toString();
    hash.delete(markField);
    if (
      mark !== undefined &&
      !withDeparted &&
      hash.get(departedField)?.toString() === mark &&
      (await this.#departure.holds())
    ) {
      // With another time of creation, no worker takes this for a tombstone that Redis has lost when the session is back.
      const head = encodeHead({ createdAt: 1, expiresAt: endsAt ?? Date.now(), deleted: true });
      return { mark, fields: new Map([[headField, head]]), endsAt };
    }
    // Copied, because a slice would keep the whole reply buffer in memory.
    const fields = new Map([...hash].map(([field, value]) => [field, new Uint8Array(value)]));
    return mark === undefined ? null : { mark, fields: shiftTimes(fields, -this.#clock.aheadMs), endsAt };
  }

  async write(id: SessionId, write: VersionWrite): Promise<'done' | 'conflict'> {
    if (this.#clock.isUnknown) await this.#clock.measure();
    const { from, mark, set, remove, isWhole, endsAt, replaces } = write;
    const keys = [this.nameOf(id), ...(replaces === null ? [] : [this.nameOf(replaces.id)])];
    const call = writeScript({
      expectedMark: from ?? '',
      mark,
      endsAt: this.#time(endsAt),
      extent: isWhole ? 'whole' : 'change',
      removed: [...remove],
      fields: [...this.#idWords(id, keys[0] as string), ...this.#words(set)],
      ...(replaces === null
        ? replacesNone
        : {
            replacedMark: replaces.mark,
            replacedEndsAt: this.#time(replaces.endsAt),
            replacedFields: this.#words(replaces.set),
          }),
    });
    const reply = await this.#run(call, keys);
    return reply === 1 ? 'done' : 'conflict';
  }

  async extend(id: SessionId, { endsAt, set, idleTimeout }: RecordedUse): Promise<string | null> {
    const key = this.nameOf(id);
    const call = extendScript({
      endsAt: this.#time(endsAt),
      idleField: idleTimeoutField,
      idleTimeout: idleTimeout ? word(idleTimeout) : '',
      fields: [...this.#words(set), ...this.#idWords(id, key)],
    });
    const reply = await this.#run(call, [key]);
    return reply === null || reply === undefined ? null : String(reply);
  }

  confirm(): Promise<unknown> {
    return Promise.all((this.#redis.tracking?.servers() ?? []).map(([, send]) => send(['PING'])));
  }

  async check(): Promise<void> {
    await this.#redis.ping().catch(this.#fail);
    await assertServesAllKeys(this.#redis, this.#prefix);
    await this.#announce();
    await this.#extendMarker(await this.#createMarker(0));
  }

  sinceEndingMs(): Promise<number> {
    return this.#apps.sinceEndingMs();
  }

  async ping(): Promise<void> {
    await this.#redis.ping().catch(this.#fail);
    if (this.#redis.tracking !== null) this.#invalidations.check();
    if (performance.now() >= this.#announceAtMs) this.#announce().catch(() => {});
  }

  /** Also reads what may have changed with the server: its clock and its eviction policy. */
  async #announce(): Promise<void> {
    this.#announceAtMs = performance.now() + announceEveryMs;
    await this.#clock.measure();
    if (await this.#apps.announce()) this.#sayOnce(otherKeys);
    await this.#departure.holds();
    const memory = String(await this.#redis.send(this.#prefix, true, ['INFO', 'memory']).catch(() => ''));
    const policy = /^maxmemory_policy:((?:allkeys|volatile)-\w+)/m.exec(memory)?.[1];
    if (policy !== undefined && !/^maxmemory:0\b/m.test(memory)) this.#sayOnce(evicts(policy));
  }

  #sayOnce(text: string): void {
    if (!this.#said.has(text)) this.#listener.notice(text);
    this.#said.add(text);
  }

  /** A time of this machine, by the clock of Redis. */
  #time(ms: number): string {
    return String(Math.floor(ms + this.#clock.aheadMs));
  }

  /** Written each time, so that it follows a new key, and the sessions of earlier releases get it. */
  #idWords(id: SessionId, key: string): RedisArgument[] {
    return [idField, sealId(id, key, this.#macKeys[0] ?? new Uint8Array())];
  }

  /** The fields as Redis has them, and the one that names the app. */
  #words(fields: StoredFields): RedisArgument[] {
    const words: RedisArgument[] = [appField, this.#apps.own];
    for (const [field, value] of shiftTimes(fields, this.#clock.aheadMs)) words.push(field, word(value));
    return words;
  }

  async *endAll(field: string, matches: (value: Uint8Array) => boolean, endsAt: number): AsyncGenerator<string> {
    if (this.#clock.isUnknown) await this.#clock.measure();
    const owns = await this.#apps.owns();
    // A Redis that is out of memory refuses this, and still runs a script that begins by deleting.
    await this.#apps.markEnding().catch((error: unknown) => {
      if (!(error instanceof Rejection && error.reason === 'store-full')) throw error;
    });
    const end = async (key: string): Promise<boolean> => {
      const value = (await this.#read(key, ['HGET', key, field])) as Buffer | null;
      if (value === null || !matches(value)) return false;
      const hash = await this.#hash(key);
      if (!owns(hash.get(appField)?.toString())) return false;
      return await this.#end(key, hash, endsAt);
    };
    for await (const keys of this.#keys()) {
      for (let at = 0; at < keys.length; at += keysPerScript) {
        const batch = keys.slice(at, at + keysPerScript);
        const ended = await Promise.all(batch.map(end));
        yield* batch.filter((_, one) => ended[one]);
      }
    }
  }

  async endNamed(name: string, endsAt: number): Promise<void> {
    await this.#end(name, await this.#hash(name), endsAt);
  }

  async #end(key: string, hash: ReadonlyMap<string, Buffer>, endsAt: number): Promise<boolean> {
    const lifeMs = readIdleTimeout(hash.get(idleTimeoutField)) ?? 0;
    // A unique version stamp, so that every process that has cached the session notices the change.
    const versionName = `ended-${randomBytes(12).toString('hex')}`;
    const reply = await this.#run(endScript({ versionName, endsAt: this.#time(endsAt + lifeMs) }), [key]);
    // Redis tells only the others.
    this.#listener.changed(key);
    return reply === 1;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#redis.close();
  }

  readonly #fail = (cause: unknown): never => {
    const error = classifyError(cause, this.#prefix);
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
    return { create: () => this.#createMarker(markerLifeMs), extend: (key) => this.#extendMarker(key) };
  }

  /** A whole write that removes a field runs every command of the script, so it also shows a missing permission. */
  async #createMarker(lifeMs: number): Promise<string> {
    if (this.#clock.isUnknown) await this.#clock.measure();
    const key = `${this.#prefix}marker:${randomBytes(12).toString('base64url')}`;
    const endsAt = lifeMs === 0 ? '1' : this.#time(Date.now() + lifeMs);
    const write = { expectedMark: '', mark: 'marker', endsAt, extent: 'whole', removed: [markField], fields: [] };
    await this.#run(writeScript({ ...write, ...replacesNone }), [key]);
    return key;
  }

  async #extendMarker(key: string): Promise<boolean> {
    const endsAt = this.#time(Date.now() + markerLifeMs);
    const call = extendScript({ endsAt, idleField: idleTimeoutField, idleTimeout: '', fields: [] });
    return (await this.#run(call, [key])) !== null;
  }

  /** After READONLY the script runs once more on a new connection: the DNS name or the proxy may lead to the new master by now. */
  async #run(call: ScriptCall, keys: readonly string[]): Promise<unknown> {
    try {
      return await this.#runOnce(call, keys);
    } catch (error) {
      const isDemoted = error instanceof Rejection && error.reason === 'store-read-only';
      const isDue = performance.now() > this.#reconnectedAtMs + reconnectEveryMs;
      if (!isDemoted || !isDue || this.#redis.reconnect === undefined) throw error;
      this.#reconnecting ??= this.#reconnect();
      return await this.#runOnce(call, keys);
    }
  }

  async #runOnce(call: ScriptCall, keys: readonly string[]): Promise<unknown> {
    if (this.#reconnecting !== null) await this.#reconnecting;
    const reply = this.#evaluate(call, keys);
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
  async #evaluate({ sha, text, words }: ScriptCall, keys: readonly string[]): Promise<unknown> {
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
