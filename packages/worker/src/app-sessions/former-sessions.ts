import { createHash, randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError, type SessionId } from '@limpet/core';
import {
  type Engine,
  type FormerLife,
  type FormerSession,
  Rejection,
  type RepositoryEngine,
  SessionStore,
  type StoreCallback,
  type StoredSession,
  type StoreRules,
  sharedIdStart,
} from '@limpet/session';
import { InputTimeout } from '@limpet/system';
import type { StoreIdentity } from './store-identity.ts';

/** How many of the app's keys are remembered between deriving an id and opening it. */
const keysMax = 1_000;
const againMs = 50;

/** The calls of a store that name one session. */
export type SessionCalls = Pick<SessionStore, 'get' | 'set' | 'compareAndSet' | 'touch' | 'destroy'>;

type FormerStore = NonNullable<RepositoryEngine['former']>;

export interface FormerSessionsOptions {
  readonly repository: RepositoryEngine;
  readonly former: FormerStore;
  /** Those of the adopted store, with an engine that does not call `moveIn`. */
  readonly rules: StoreRules;
  readonly identity: StoreIdentity;
  /** Limpet's own sessions of the store. */
  readonly sessions: SessionStore;
  /** How long a session without a lifetime lives after its last use. */
  readonly idleMs: number;
  readonly deadlineMs: number;
}

/**
 * The sessions of an app that has dropped connect-redis. While the keys are shared, this reads and writes them as connect-redis does, so
 * there is one copy of each session, which both sides see. Afterwards it moves each session into Limpet's format at its next use.
 */
export class FormerSessions implements SessionCalls {
  readonly #options: FormerSessionsOptions;
  readonly #former: FormerStore;
  readonly #sessions: SessionStore;
  readonly #moverRules: StoreRules;
  /** It has a digest of the store, so that no other store opens these sessions. */
  readonly #idStart: string;
  readonly #keys = new Map<SessionId, string>();
  /** The ids that the app has destroyed, until `moveIn` has looked for them. */
  readonly #ending = new Set<string>();

  constructor(options: FormerSessionsOptions) {
    const { repository, rules, identity } = options;
    const engine = rules.engine();
    const create: Engine['create'] = (id, request) => repository.record(id) ?? engine.create(id, request);
    // A tombstone stays, although a `set` of the app would replace it.
    const careful: Engine = new Proxy(engine, {
      get: (_, name: keyof Engine) => (name === 'create' ? create : (engine[name] as () => unknown)?.bind(engine)),
    });
    this.#options = options;
    this.#former = options.former;
    this.#sessions = options.sessions;
    this.#moverRules = { ...rules, engine: () => careful, sharesObjects: false };
    this.#idStart = sharedIdStart + createHash('sha256').update(identity.place).digest('hex').slice(0, 8);
    this.#former.adopted();
  }

  /** Stores that the app makes for each tenant cannot share one prefix, so they only take sessions over. */
  get #use(): FormerStore['use'] {
    return this.#options.identity.isExclusive || this.#former.use === 'ignore' ? this.#former.use : 'move';
  }

  /** Whether new sessions go to connect-redis' keys. */
  get isShared(): boolean {
    return this.#use === 'share';
  }

  generateId(): string {
    return this.#idStart + randomBytes(24).toString('base64url');
  }

  /** Whether connect-redis may have a session of this store under `sid`. */
  #mayHave(sid: string): boolean {
    if (sid.startsWith(sharedIdStart)) return sid.startsWith(this.#idStart);
    return this.#options.rules.engine().parse(sid) === null;
  }

  #isCached(sid: string): boolean {
    const id = this.#options.rules.idOf(sid);
    return id !== null && this.#options.repository.record(id) !== null;
  }

  /** Whether a write goes to connect-redis' key. A session in Limpet's format is cached while a request uses it. */
  #writesKey(sid: string): boolean {
    return this.isShared && this.#mayHave(sid) && (this.#former.knows(sid) || !this.#isCached(sid));
  }

  #find(sid: string): ReturnType<FormerStore['find']> {
    return this.#former.find(sid, this.#options.identity.names);
  }

  get(sid: string, callback: StoreCallback<StoredSession | null>): void {
    const use = this.#use;
    if (use === 'ignore' || !this.#mayHave(sid)) this.#sessions.get(sid, callback);
    // A move deletes the key last, so in this order no session is missed.
    else if (use === 'share')
      this.#run(
        () => this.#find(sid),
        callback,
        (found) => (found === null ? this.#sessions.get(sid, callback) : callback(null, found.session)),
      );
    // `moveIn` moves the session, unless Limpet learns meanwhile that the keys are shared.
    else
      this.#sessions.get(sid, callback, () =>
        this.#isCached(sid) || this.#use === 'move' ? null : this.#readKey(sid),
      );
  }

  #readKey(sid: string): Promise<StoredSession | null> {
    return new Promise((resolve, reject) =>
      this.#run(
        () => this.#find(sid),
        reject,
        (found) => resolve(found?.session ?? null),
      ),
    );
  }

  set(...[sid, session, callback, options]: Parameters<SessionStore['set']>): void {
    if (!this.#writesKey(sid)) this.#sessions.set(sid, session, callback, options);
    else {
      // A request that overlaps a sign-out must not bring its middleware's session back. The app's own object creates one.
      const mustExist = this.#former.knows(sid) && Object.getPrototypeOf(session) !== Object.prototype;
      this.#save(sid, session, mustExist, callback, (isMoved) =>
        isMoved ? this.#sessions.set(sid, session, callback, options) : callback?.(null),
      );
    }
  }

  compareAndSet(sid: string, generation: string, session: StoredSession, callback: StoreCallback): void {
    const inLimpet = (): void => this.#sessions.compareAndSet(sid, generation, session, callback);
    if (this.#writesKey(sid)) this.#save(sid, session, true, callback, inLimpet);
    else inLimpet();
  }

  /** `missing` is called if the key must exist and does not: the session has ended, or another machine has moved it. */
  #save(
    sid: string,
    session: StoredSession,
    mustExist: boolean,
    callback: StoreCallback | undefined,
    missing: (isMoved: boolean) => void,
  ): void {
    let json: string;
    try {
      json = JSON.stringify(session);
    } catch (error) {
      setImmediate(() => callback?.(error));
      return;
    }
    this.#run(
      () => this.#former.save(sid, json, this.#lifeOf(sid, session), mustExist),
      callback,
      (isSaved) =>
        isSaved
          ? callback?.(null)
          : this.#sessions.get(sid, (error, found) => (error ? callback?.(error) : missing(found !== null))),
    );
  }

  touch(sid: string, session: StoredSession, callback?: StoreCallback): void {
    const inLimpet = (): void => this.#sessions.touch(sid, session, callback);
    if (!this.#writesKey(sid)) inLimpet();
    else
      this.#run(
        () => this.#former.prolong(sid, this.#lifeOf(sid, session)),
        callback,
        (isThere) => (isThere ? callback?.(null) : inLimpet()),
      );
  }

  destroy(sid: string, callback?: StoreCallback): void {
    const mayHave = this.#mayHave(sid);
    if (this.#ending.size >= keysMax) this.#ending.delete(this.#ending.values().next().value as string);
    if (mayHave && !this.#isCached(sid)) this.#ending.add(sid);
    if (!mayHave || !this.isShared) {
      this.#sessions.destroy(sid, callback);
      return;
    }
    // Both begin at once, so that they keep their place among the store's calls, and the response waits for them.
    const errors: unknown[] = [];
    const done =
      callback && ((error: unknown): unknown => errors.push(error) === 2 && callback(errors.find(Boolean) ?? null));
    this.#run(
      () => this.#former.remove(sid),
      done,
      () => done?.(null),
    );
    this.#sessions.destroy(sid, done);
  }

  #lifeOf(sid: string, session: StoredSession): FormerLife {
    const { rules, idleMs } = this.#options;
    const expires = session?.cookie?.expires;
    const ms = rules.lifeOf?.(session, sid) ?? (expires ? Number(new Date(expires)) - Date.now() : idleMs);
    return { ms: Math.ceil(ms), isOfCookie: Boolean(expires) };
  }

  /** Repeats `work` after a lost connection, until the deadline. The app's callbacks run outside the promise, so that their errors are its own. */
  #run<Result>(
    work: () => Promise<Result>,
    failed: StoreCallback<never> | undefined,
    done: (result: Result) => void,
  ): void {
    const { deadlineMs } = this.#options;
    let isOver = false;
    const end = (next: () => void): void => {
      if (!isOver) process.nextTick(next);
      isOver = true;
      timer.clear();
    };
    const fail = (error: unknown): void => end(() => (failed ? failed(error) : process.emitWarning(error as Error)));
    const timer = new InputTimeout(
      () => fail(new LimpetError('LIMPET_DEADLINE', { ms: deadlineMs, what: 'the session store does not respond' })),
      deadlineMs,
    );
    const attempt = (): unknown =>
      work().then(
        (result) => end(() => done(result)),
        (error) => (error instanceof Rejection ? fail(error) : sleep(againMs).then(() => isOver || attempt())),
      );
    attempt();
  }

  /** `id` stands for this key of the app. */
  derived(id: SessionId, sid: string): void {
    const [oldest = id] = this.#keys.keys();
    if (this.#keys.size >= keysMax) this.#keys.delete(oldest);
    this.#keys.set(id, sid);
  }

  /** For a session that Limpet does not have. Resolves with true if it has moved one from connect-redis' key. */
  async moveIn(id: SessionId): Promise<boolean> {
    const sid = this.#keys.get(id);
    if (sid === undefined || !this.#mayHave(sid)) return false;
    await this.#former.decided;
    const found = this.#ending.has(sid) || this.#use === 'move' ? await this.#find(sid) : null;
    const isEnding = this.#ending.delete(sid);
    if (found === null || (!isEnding && this.#use !== 'move')) return false;
    if (this.#options.repository.record(id) === null) await this.#move(sid, found);
    await found.remove();
    return true;
  }

  /** A session keeps the idle timeout that it is created with, for as long as the settings of its cookie stay the same. */
  #move(sid: string, { session, lifeMsMax }: FormerSession): Promise<unknown> {
    const maxAge = session.cookie?.originalMaxAge;
    const isLimited = lifeMsMax < (maxAge ?? this.#options.idleMs);
    const limit = maxAge ? { lifeOf: () => lifeMsMax } : { idle: { ...this.#moverRules.idle, ms: lifeMsMax } };
    const mover = new SessionStore({ ...this.#moverRules, ...(isLimited && limit) });
    // As the middleware renews it. Any other expiry would count as a setting, which the next request changes.
    if (isLimited && maxAge) Object.assign(session.cookie, { expires: new Date(Date.now() + maxAge) });
    return new Promise((resolve, reject) =>
      mover.set(sid, session, (error) => (error ? reject(error) : resolve(null))),
    );
  }

  /** The store's sessions in connect-redis' keys, by the app's ids. */
  async list<Item>(pick: (session: StoredSession) => Item): Promise<ReadonlyMap<string, Item>> {
    const { isExclusive, names } = this.#options.identity;
    const found = new Map<string, Item>();
    if (!isExclusive) return found;
    for await (const { sid, session } of this.#former.list(names))
      if (this.#mayHave(sid)) found.set(sid, pick(session));
    return found;
  }

  clear(): Promise<void> {
    return this.#former.clear(this.#options.identity.names[0] ?? '', (sid) => this.isShared && this.#mayHave(sid));
  }
}
