import { setTimeout as sleep } from 'node:timers/promises';
import type { FormerSession, FormerStoreSessions, FormerUse, WantedFormerUse } from '../repository/contract.ts';
import { classifyError, Rejection } from '../repository/store-errors.ts';
import type { RedisApps } from './redis-apps.ts';
import type { RedisClock } from './redis-clock.ts';
import type { RedisConnection } from './redis-contract.ts';

/** Longer than a browser keeps any cookie. */
const closedMs = 400 * 24 * 3_600_000;
const againMs = 100;
/** How many sessions' keys are remembered between a read and the request's write. */
const knownMax = 10_000;
/** The app's note that has the use and connect-redis' prefix, for all machines. */
const noteName = 'connect-redis';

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
  `Limpet takes the sessions in connect-redis' keys (${prefix}*) for this app's, and moves each out when it is used. If a machine still runs connect-redis, start with --connect-redis share. If those keys are another app's, start with --connect-redis ignore`;

function parse(text: unknown, leftMs: number): FormerSession['session'] | null {
  try {
    const session = JSON.parse(String(text));
    if (typeof session?.cookie !== 'object' || session.cookie === null) return null;
    // connect-redis moves only the expiry of its key when a session is used.
    if (session.cookie.expires && leftMs > 0) session.cookie.expires = new Date(Date.now() + leftMs).toJSON();
    return session;
  } catch {
    return null;
  }
}

/** The sessions that connect-redis keeps in this Redis, as JSON: under `sess:`, or under the prefix of the URL. */
export class ConnectRedisSessions implements FormerStoreSessions {
  use: FormerUse = 'ignore';
  decided: Promise<void> = Promise.resolve();
  readonly #parts: ConnectRedisParts;
  /** The prefix of the URL. */
  readonly #given: string;
  #wanted: WantedFormerUse = 'ignore';
  /** Where this app's sessions have been found. */
  #prefix: string | null = null;
  #hasStore = false;
  /** The keys of the sessions that were read or written last, by the app's id. */
  readonly #known = new Map<string, string>();

  constructor(parts: ConnectRedisParts) {
    this.#parts = parts;
    this.#given = parts.ownPrefix.replace(/limpet:$/, '');
  }

  /** With a prefix in the URL, `sess:` may be another app's. So Limpet searches it only once a session was opened there. */
  get #searched(): readonly string[] {
    const own = this.#given === '' ? ['sess:'] : [`${this.#given}sess:`, this.#given];
    return [...new Set([this.#prefix ?? [], own].flat())];
  }

  decide(wanted: WantedFormerUse): Promise<void> {
    if (wanted === 'ignore') return this.decided;
    [this.#wanted, this.use] = [wanted, wanted === 'auto' ? 'watch' : wanted];
    const attempt = async (): Promise<void> => {
      try {
        await this.#decide();
      } catch (error) {
        if (isDenial(error) && wanted !== 'auto') throw error;
        if (!isDenial(error)) return sleep(againMs, null, { ref: false }).then(attempt);
        this.use = 'move';
        this.#sayDenied(error);
      }
    };
    const result = attempt();
    this.decided = result.catch((error) => this.#sayDenied(error));
    return result;
  }

  async #decide(): Promise<void> {
    const noted = await this.#readNote();
    const isAuto = this.#wanted === 'auto';
    if (isAuto && noted !== null) this.use = noted;
    else if (isAuto && (await this.#parts.hasOwnSessions())) this.use = 'move';
    if (isAuto && this.use === 'move') return;
    this.#prefix ??= await this.#findPrefix();
    if (this.use === 'watch' && this.#prefix === null) return;
    // Each command finds no such key, and so changes nothing.
    const key = `${this.#newPrefix}limpet-probe`;
    for (const [command = '', ...words] of [['GET'], ['SET', '', 'XX'], ['PEXPIREAT', '1'], ['DEL']])
      await this.#send(key, command, ...words).catch((error) => (isDenial(error) ? Promise.reject(error) : null));
    // The keys may be what a `store.clear()` has left behind.
    if (this.use === 'watch') this.use = (await this.#hasKeys(this.#closedKey(''))) ? 'move' : 'share';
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
      if (await this.#isClosed(stores)) return null;
      await this.#foundUnder(prefix);
      this.#remember(sid, prefix + sid);
      return found;
    }
    return null;
  }

  /** The app has asked for a session that is there, so it has used connect-redis. */
  async #foundUnder(prefix: string): Promise<void> {
    const before = [this.use, this.#prefix].join();
    // Another worker may have learned since this one's start that connect-redis still runs.
    if (this.#wanted === 'auto' && this.use !== 'share' && (this.use === 'watch' || (await this.isShared())))
      this.use = 'share';
    this.#prefix ??= prefix;
    if (this.use === 'move' && this.#wanted === 'auto') this.#parts.sayOnce(moving(prefix));
    if ([this.use, this.#prefix].join() !== before) await this.#note();
  }

  #remember(sid: string, key: string): void {
    this.#known.delete(sid);
    this.#known.set(sid, key);
    if (this.#known.size > knownMax) this.#known.delete(this.#known.keys().next().value as string);
  }

  knows(sid: string): boolean {
    return this.#known.has(sid);
  }

  async save(sid: string, json: string, lifeMs: number, mustExist: boolean): Promise<boolean> {
    const key = this.#keyOf(sid);
    const reply = await this.#send(key, 'SET', json, 'PX', String(Math.max(1, lifeMs)), ...(mustExist ? ['XX'] : []));
    this.#remember(sid, key);
    return reply !== null;
  }

  async prolong(sid: string, lifeMs: number): Promise<boolean> {
    const endsAt = String(Math.floor(Date.now() + this.#parts.clock.aheadMs + lifeMs));
    return (await this.#send(this.#keyOf(sid), 'PEXPIREAT', endsAt)) === 1;
  }

  remove(sid: string): Promise<unknown> {
    return this.#send(this.#keyOf(sid), 'DEL');
  }

  #keyOf(sid: string): string {
    return this.#known.get(sid) ?? this.#newPrefix + sid;
  }

  async *list(stores: readonly string[]): AsyncGenerator<FormerSession> {
    await this.decided;
    if (this.use === 'ignore' || !this.#hasStore || (await this.#isClosed(stores))) return;
    try {
      await this.#readNote();
      for await (const found of this.#scan()) {
        if (this.use !== 'share' && this.#wanted === 'auto')
          this.#parts.sayOnce(moving(found.key.slice(0, -found.sid.length)));
        yield found;
      }
    } catch (error) {
      if (!isDenial(error) || this.use === 'share') throw error;
      this.#sayDenied(error);
    }
  }

  async clear(store: string, isOwn: (sid: string) => boolean): Promise<void> {
    await this.decided;
    if (this.use === 'ignore') return;
    if (this.#wanted === 'auto' && this.use !== 'share' && (await this.isShared())) this.use = 'share';
    if (this.use === 'share') {
      const removals = [];
      for await (const found of this.#scan())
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
    await this.#send(this.#closedKey(store), 'SET', '1', 'PX', String(closedMs)).catch((error) => {
      if (!isDenial(error)) throw error;
    });
  }

  #closedKey(store: string): string {
    return `${this.#parts.ownPrefix}cleared:${store}`;
  }

  async #isClosed(stores: readonly string[]): Promise<boolean> {
    if (this.use === 'share') return false;
    const ask = (store: string) =>
      this.#send(this.#closedKey(store), 'GET').catch((error) => (isDenial(error) ? null : Promise.reject(error)));
    return (await Promise.all(stores.map(ask))).some(Boolean);
  }

  async *#scan(): AsyncGenerator<FormerSession & { readonly key: string }> {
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

  async #read(prefix: string, sid: string): Promise<(FormerSession & { readonly key: string }) | null> {
    const key = prefix + sid;
    // Another program may have a key of another type there.
    const [text, leftMs] = await Promise.all([
      this.#send(key, 'GET').catch((error) => (String(error).includes('WRONGTYPE') ? null : Promise.reject(error))),
      this.#send(key, 'PTTL').catch(() => 0),
    ]);
    const session = parse(text, Number(leftMs));
    const remove = (): Promise<unknown> =>
      this.#send(key, 'DEL').catch((error) =>
        isDenial(error) && this.use !== 'share' ? this.#sayDenied(error) : Promise.reject(error),
      );
    return session && { sid, key, session, remove };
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
