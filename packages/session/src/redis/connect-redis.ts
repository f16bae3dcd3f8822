import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { attempt } from '@limpet/core';
import {
  type FormerLife,
  type FormerSession,
  type FormerStoreSessions,
  type FormerUse,
  sharedIdStart,
  type WantedFormerUse,
} from '../repository/contract.ts';
import { classifyError, Rejection } from '../repository/store-errors.ts';
import { type KeyExpiry, lifeMsMaxOf, showsOwnTtl } from './connect-redis-life.ts';
import type { RedisApps } from './redis-apps.ts';
import type { RedisClock } from './redis-clock.ts';
import type { RedisConnection } from './redis-contract.ts';

/** Longer than a browser keeps any cookie. */
const clearedMs = 400 * 24 * 3_600_000;
const againMs = 100;
/** A session without the record of its renewal would count as made by connect-redis. */
const renewalOutlivesMs = 60_000;
/** How many sessions' keys are remembered between a read and the request's write. */
const knownMax = 10_000;
/** The app's note that has the use and connect-redis' prefix, for all machines. */
const noteName = 'connect-redis';
/** The app's note that exists once the keys are known to be its own. */
const ownerNoteName = 'connect-redis-owner';

/** What a request's write needs to know from its read. */
interface KnownKey {
  readonly key: string;
  readonly lifeMsMax: number;
  readonly hasCookieLifetime: boolean;
}

interface FoundSession extends FormerSession, KnownKey {
  /** The fingerprint of the app that has last saved or renewed the session through Limpet. */
  readonly app: string | undefined;
}

export interface ConnectRedisParts {
  readonly redis: () => RedisConnection;
  readonly apps: RedisApps;
  readonly clock: RedisClock;
  /** What Limpet's own keys begin with. */
  readonly ownPrefix: string;
  /** Whether Redis has a session of this app in Limpet's format. */
  readonly hasOwnSessions: () => Promise<boolean>;
  readonly sayOnce: (text: string) => void;
}

const isDenial = (error: unknown): boolean => error instanceof Rejection && /\bNOPERM\b/.test(error.message);

const sharing = (prefix: string): string =>
  `this app's sessions stay in connect-redis' keys (${prefix}*), so machines with connect-redis and a rollback see them too. When connect-redis is gone for good, start with --connect-redis move. If those keys are another app's, start with --connect-redis ignore`;

const moving = (prefix: string): string =>
  `Limpet assumes that the sessions in connect-redis' keys (${prefix}*) are this app's, and moves each out when it is used. If a machine still runs connect-redis, start with --connect-redis share. If those keys are another app's, start with --connect-redis ignore`;

const leavesAlone = (prefix: string): string =>
  `store.all, store.clear and sessions.destroyAll leave some sessions in connect-redis' keys (${prefix}*) alone, because nothing shows that they are this app's. If they are, start with --connect-redis share or move`;

const ownTtl =
  "connect-redis has given sessions a shorter life than their cookie's. They keep it, but a session that begins under Limpet lives as long as its cookie: set the cookie's maxAge to connect-redis' ttl";

/** As in connect-redis, a cookie that gets a lifetime, as by "remember me", replaces the life of a session that had none. */
function limit(life: FormerLife, known: KnownKey | undefined): { readonly ms: number; readonly lifeMsMax: number } {
  const isLimited = known !== undefined && (known.hasCookieLifetime || !life.isOfCookie);
  const lifeMsMax = isLimited ? known.lifeMsMax : Number.POSITIVE_INFINITY;
  return { ms: Math.max(1, Math.min(life.ms, lifeMsMax)), lifeMsMax };
}

function parse(text: unknown): { cookie: { expires?: string | null } } | null {
  const session = attempt(() => JSON.parse(String(text)), null);
  return typeof session?.cookie === 'object' && session.cookie !== null ? session : null;
}

/**
 * The sessions that connect-redis keeps in this Redis, as JSON: under `sess:`, or under the prefix of the URL. Nothing in such a key names
 * its app or its lifetime, so each renewal by Limpet records both in a key of Limpet's own.
 */
export class ConnectRedisSessions implements FormerStoreSessions {
  decided: Promise<void> = Promise.resolve();
  readonly #parts: ConnectRedisParts;
  /** The prefix of the URL. */
  readonly #given: string;
  #wanted: WantedFormerUse = 'ignore';
  /** What Redis and the app's requests have shown so far. It counts only if the operator has left the choice to Limpet. */
  #learned: 'share' | 'move' | null = null;
  /** Where this app's sessions have been found. */
  #prefix: string | null = null;
  #hasStore = false;
  /** All of the keys count as this app's: the operator has said so, or the app has opened a session that connect-redis made. */
  #isOwner = false;
  /** A key has shown that connect-redis does not follow the cookie. */
  #hasOwnTtl = false;
  /** The sessions that were read or written last, by the app's id. */
  readonly #known = new Map<string, KnownKey>();

  constructor(parts: ConnectRedisParts) {
    this.#parts = parts;
    this.#given = parts.ownPrefix.replace(/limpet:$/, '');
  }

  /** What Limpet does with the keys. */
  get use(): FormerUse {
    return this.#wanted === 'auto' ? (this.#learned ?? 'watch') : this.#wanted;
  }

  /** With a prefix in the URL, `sess:` may be another app's. So Limpet searches it only once a session was opened there. */
  get #searched(): readonly string[] {
    const own = this.#given === '' ? ['sess:'] : [`${this.#given}sess:`, this.#given];
    return [...new Set([this.#prefix ?? [], own].flat())];
  }

  decide(wanted: WantedFormerUse): Promise<void> {
    if (wanted === 'ignore') return this.decided;
    this.#wanted = wanted;
    this.#learned = null;
    this.#isOwner = wanted !== 'auto';
    const attempt = async (): Promise<void> => {
      try {
        await (wanted === 'auto' ? this.#learnUse() : this.#prepareWantedUse());
      } catch (error) {
        if (isDenial(error) && wanted !== 'auto') throw error;
        if (!isDenial(error)) return sleep(againMs, null, { ref: false }).then(attempt);
        this.#learned = 'move';
        this.#sayDenied(error);
      }
    };
    const result = attempt();
    this.decided = result.catch((error) => this.#sayDenied(error));
    return result;
  }

  async #prepareWantedUse(): Promise<void> {
    await this.#readNote();
    this.#prefix ??= await this.#findPrefix();
    await this.#assertAccess();
  }

  async #learnUse(): Promise<void> {
    // An earlier start has decided, or Limpet has had sessions of its own in this Redis.
    this.#learned = (await this.#readNote()) ?? ((await this.#parts.hasOwnSessions()) ? 'move' : this.#learned);
    if (this.#learned === 'move') return;
    this.#prefix ??= await this.#findPrefix();
    if (this.#learned === null && this.#prefix === null) return;
    await this.#assertAccess();
    // The keys may be what a `store.clear()` has left behind.
    this.#learned ??= (await this.#hasKeys(this.#clearedKey(''))) ? 'move' : 'share';
  }

  /** Another worker may have learned since this one's start that connect-redis still runs. */
  async #followOthers(): Promise<void> {
    if (this.#wanted === 'auto' && this.#learned !== 'share' && (await this.isShared())) this.#learned = 'share';
  }

  /** Rejects if Redis denies a command that sharing needs. Each of them finds no such key, and so changes nothing. */
  async #assertAccess(): Promise<void> {
    const key = `${this.#newPrefix}limpet-probe`;
    for (const [command = '', ...words] of [['GET'], ['SET', '', 'XX'], ['PEXPIREAT', '1'], ['DEL']])
      await this.#send(key, command, ...words).catch((error) => (isDenial(error) ? Promise.reject(error) : null));
  }

  adopted(): void {
    if (this.#hasStore) return;
    this.#hasStore = true;
    const isNoted = (): boolean => this.use === 'share' || this.#wanted === 'move';
    this.decided = this.decided.then(() => (isNoted() ? this.#note().catch(() => {}) : undefined));
  }

  get #newPrefix(): string {
    return this.#prefix ?? (this.#given || 'sess:');
  }

  async #readNote(): Promise<'share' | 'move' | null> {
    const [, use, prefix = ''] = /^(share|move):(.*)$/.exec((await this.#parts.apps.readNote(noteName)) ?? '') ?? [];
    if (prefix !== '') this.#prefix ??= decodeURIComponent(prefix);
    return (use as 'share' | 'move' | undefined) ?? null;
  }

  async #note(): Promise<void> {
    if (this.use === 'share') this.#parts.sayOnce(sharing(this.#newPrefix));
    await this.#parts.apps.writeNote(noteName, `${this.use}:${encodeURIComponent(this.#prefix ?? '')}`);
    if (this.#isOwner) await this.#parts.apps.writeNote(ownerNoteName, 'yes');
  }

  async isShared(): Promise<boolean> {
    return (await this.#readNote()) === 'share';
  }

  async #findPrefix(): Promise<string | null> {
    for await (const { key, sid } of this.#scan()) return key.slice(0, -sid.length);
    return null;
  }

  async #hasKeys(prefix: string): Promise<boolean> {
    for await (const keys of this.#keys(prefix)) if (keys.length > 0) return true;
    return false;
  }

  async find(sid: string, stores: readonly string[]): Promise<FormerSession | null> {
    await this.decided;
    if (this.use === 'ignore') return null;
    for (const prefix of new Set([...this.#searched, 'sess:'])) {
      const found = await this.#read(prefix, sid).catch((error) => {
        if (!isDenial(error) || (this.use === 'share' && prefix === this.#newPrefix)) throw error;
        return this.#sayDenied(error);
      });
      if (!found) continue;
      if (await this.#isCleared(stores)) return null;
      await this.#foundUnder(prefix, found.app === undefined && !sid.startsWith(sharedIdStart));
      this.#remember(sid, found);
      return found;
    }
    return null;
  }

  /** The app has asked for a session that is there. Its middleware asks only for the id of a cookie that the app has signed. */
  async #foundUnder(prefix: string, isFromConnectRedis: boolean): Promise<void> {
    const state = (): string => [this.use, this.#prefix, this.#isOwner].join();
    const before = state();
    this.#isOwner ||= isFromConnectRedis;
    if (this.use === 'watch') this.#learned = 'share';
    else await this.#followOthers();
    this.#prefix ??= prefix;
    if (this.#isOwner && this.#hasOwnTtl) this.#parts.sayOnce(ownTtl);
    if (this.use === 'move' && this.#wanted === 'auto') this.#parts.sayOnce(moving(prefix));
    if (state() !== before) await this.#note();
  }

  #remember(sid: string, { key, lifeMsMax, hasCookieLifetime }: KnownKey): void {
    this.#known.delete(sid);
    this.#known.set(sid, { key, lifeMsMax, hasCookieLifetime });
    if (this.#known.size > knownMax) this.#known.delete(this.#known.keys().next().value as string);
  }

  knows(sid: string): boolean {
    return this.#known.has(sid);
  }

  async save(sid: string, json: string, life: FormerLife, mustExist: boolean): Promise<boolean> {
    const known = this.#known.get(sid);
    const key = this.#keyOf(sid);
    const { ms, lifeMsMax } = limit(life, known);
    const set = (...how: string[]): Promise<unknown> => this.#send(key, 'SET', json, ...how);
    if (known === undefined) {
      // The limit of a session that was not read is unknown, so it keeps its expiry. A read first would let a later call overtake this one.
      const [kept, made] = await Promise.all([set('XX', 'KEEPTTL'), mustExist ? null : set('NX', 'PX', String(ms))]);
      if (made === null) return kept !== null;
    } else if ((await set('PX', String(ms), ...(mustExist ? ['XX'] : []))) === null) return false;
    this.#remember(sid, { key, lifeMsMax, hasCookieLifetime: life.isOfCookie });
    await this.#recordRenewal(key, ms, lifeMsMax);
    return true;
  }

  async prolong(sid: string, life: FormerLife): Promise<boolean> {
    const known = this.#known.get(sid) ?? (await this.#read(this.#newPrefix, sid));
    if (known === null) return false;
    const { ms, lifeMsMax } = limit(life, known);
    const [reply] = await Promise.all([
      this.#send(known.key, 'PEXPIREAT', String(this.#redisNow() + ms)),
      this.#recordRenewal(known.key, ms, lifeMsMax),
    ]);
    return reply === 1;
  }

  /** The session works without this record, so a full Redis must not fail the request. */
  #recordRenewal(key: string, ms: number, lifeMsMax: number): Promise<unknown> {
    const text = `${this.#parts.apps.own} ${this.#redisNow() + ms} ${lifeMsMax}`;
    return this.#send(this.#renewalKey(key), 'SET', text, 'PX', String(ms + renewalOutlivesMs)).catch(() => {});
  }

  #renewalKey(key: string): string {
    return `${this.#parts.ownPrefix}renewal:${createHash('sha256').update(key).digest('base64url').slice(0, 27)}`;
  }

  #redisNow(): number {
    return Math.floor(Date.now() + this.#parts.clock.aheadMs);
  }

  remove(sid: string): Promise<unknown> {
    return this.#delete(this.#keyOf(sid));
  }

  async #delete(key: string): Promise<unknown> {
    const [reply] = await Promise.all([
      this.#send(key, 'DEL'),
      this.#send(this.#renewalKey(key), 'DEL').catch(() => {}),
    ]);
    return reply;
  }

  #keyOf(sid: string): string {
    return this.#known.get(sid)?.key ?? this.#newPrefix + sid;
  }

  async *list(stores: readonly string[]): AsyncGenerator<FormerSession> {
    await this.decided;
    if (this.use === 'ignore' || !this.#hasStore || (await this.#isCleared(stores))) return;
    try {
      await this.#readNote();
      yield* this.#scanOwn();
    } catch (error) {
      if (!isDenial(error) || this.use === 'share') throw error;
      this.#sayDenied(error);
    }
  }

  async clear(store: string, isOwn: (sid: string) => boolean): Promise<void> {
    await this.decided;
    if (this.use === 'ignore') return;
    await this.#followOthers();
    if (this.use === 'share') {
      const removals = [];
      for await (const found of this.#scanOwn())
        if (isOwn(found.sid))
          removals.push(
            found.remove().then(
              () => null,
              (error: unknown) => error,
            ),
          );
      const failure = (await Promise.all(removals)).find((error) => error !== null);
      if (failure !== undefined) throw failure;
      return;
    }
    // The keys stay until they expire, because nothing shows that all are this app's.
    await this.#send(this.#clearedKey(store), 'SET', '1', 'PX', String(clearedMs)).catch((error) => {
      if (!isDenial(error)) throw error;
    });
  }

  #clearedKey(store: string): string {
    return `${this.#parts.ownPrefix}cleared:${store}`;
  }

  async #isCleared(stores: readonly string[]): Promise<boolean> {
    if (this.use === 'share') return false;
    const ask = (store: string) =>
      this.#send(this.#clearedKey(store), 'GET').catch((error) => (isDenial(error) ? null : Promise.reject(error)));
    return (await Promise.all(stores.map(ask))).some(Boolean);
  }

  /** Another app may keep its sessions under the same prefix, and to end those is worse than to miss some of this one. */
  async *#scanOwn(): AsyncGenerator<FoundSession> {
    const { apps, sayOnce } = this.#parts;
    this.#isOwner ||= (await apps.readNote(ownerNoteName)) !== undefined;
    const owns = await apps.owns();
    for await (const found of this.#scan()) {
      const { app, sid, key } = found;
      if (this.#isOwner || (app === undefined ? sid.startsWith(sharedIdStart) : owns(app))) yield found;
      else sayOnce(leavesAlone(key.slice(0, -sid.length)));
    }
  }

  async *#scan(): AsyncGenerator<FoundSession> {
    for (const prefix of this.#searched) {
      for await (const keys of this.#keys(prefix)) {
        // The prefix of the URL also has Limpet's own keys, and may have all other keys of the app.
        const sids = keys
          .map((key) => key.slice(prefix.length))
          .filter((sid) => sid !== '' && (prefix !== this.#given || !sid.includes(':')));
        for (const found of await Promise.all(sids.map((sid) => this.#read(prefix, sid)))) if (found) yield found;
      }
    }
  }

  async *#keys(prefix: string): AsyncGenerator<readonly string[]> {
    try {
      yield* this.#parts.redis().keys(prefix);
    } catch (error) {
      throw classifyError(error);
    }
  }

  async #read(prefix: string, sid: string): Promise<FoundSession | null> {
    const key = prefix + sid;
    const [idleSeconds, text, leftMs, renewal] = await Promise.all([
      // First, because GET resets it. Redis refuses it under an LFU policy.
      this.#parts
        .redis()
        .send(key, true, ['OBJECT', 'IDLETIME', key])
        .catch(() => 0),
      // Another program may have a key of another type there.
      this.#send(key, 'GET').catch((error) => (String(error).includes('WRONGTYPE') ? null : Promise.reject(error))),
      this.#send(key, 'PTTL').then(Number, (error) => (isDenial(error) ? -1 : Promise.reject(error))),
      this.#send(this.#renewalKey(key), 'GET').catch((error) => (isDenial(error) ? null : Promise.reject(error))),
    ]);
    const session = parse(text);
    // The key has expired between the two commands.
    if (session === null || leftMs === -2) return null;
    const { cookie } = session;
    const [app, endsAt, lifeMsMax] = renewal ? String(renewal).split(' ') : [];
    const expiry: KeyExpiry = {
      nowMs: Date.now(),
      leftMs,
      // Redis counts whole seconds, and may count one too many.
      unusedMs: Math.max(0, Number(idleSeconds) - 1) * 1_000,
      cookieEndsAt: cookie.expires ? Date.parse(cookie.expires) : null,
      renewal: renewal ? { endsAt: Number(endsAt) - this.#parts.clock.aheadMs, lifeMsMax: Number(lifeMsMax) } : null,
    };
    this.#hasOwnTtl ||= showsOwnTtl(expiry);
    // connect-redis moves only the expiry of its key when a session is used.
    if (cookie.expires && leftMs > 0) cookie.expires = new Date(Date.now() + leftMs).toJSON();
    const remove = (): Promise<unknown> =>
      this.#delete(key).catch((error) =>
        isDenial(error) && this.use !== 'share' ? this.#sayDenied(error) : Promise.reject(error),
      );
    const life = { lifeMsMax: lifeMsMaxOf(expiry, this.#hasOwnTtl), hasCookieLifetime: expiry.cookieEndsAt !== null };
    return { sid, key, session: session as FormerSession['session'], app, ...life, remove };
  }

  #sayDenied(error: unknown): undefined {
    const { message } = error as Error;
    this.#parts.sayOnce(
      `if this app has used connect-redis, its sessions are out of reach: ${message}. If it has not, start with --connect-redis ignore`,
    );
  }

  async #send(key: string, command: string, ...words: string[]): Promise<unknown> {
    try {
      return await this.#parts.redis().send(key, command === 'GET' || command === 'PTTL', [command, key, ...words]);
    } catch (cause) {
      const prefix = [this.#parts.ownPrefix, ...this.#searched].find((one) => key.startsWith(one)) ?? 'sess:';
      throw classifyError(cause, prefix);
    }
  }
}
