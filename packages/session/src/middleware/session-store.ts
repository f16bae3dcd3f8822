import { EventEmitter } from 'node:events';
import { IncomingMessage } from 'node:http';
import { LimpetError, type SessionId, TransientMap } from '@limpet/core';
import { decode } from '../codec/codec.ts';
import { type Engine, rejectUnsafe, type SessionHandle } from '../engine/engine.ts';
import { assignError, warnOnce } from '../engine/request-errors.ts';
import { assertReadable, declareSchema, isReadable, type SchemaOptions } from '../request/hidden-attributes.ts';
import {
  type CurrentExchange,
  cookieName,
  currentEngine,
  currentExchange,
  currentRuntime,
  randomRequestId,
  runInExchange,
  servedIds,
  trackExchanges,
} from '../runtime/runtime.ts';
import { checkSchemaOptions } from './options.ts';
import { warnUncaught } from './refusal.ts';
import { type StoreExchange, StoreRequest } from './store-request.ts';
import { isCurrentName, type MemoryStoreRules, type StoredSession, storeAttribute } from './stored-session.ts';

/** A store callback as in express-session. */
export type StoreCallback<Result = unknown> = (error: unknown, result?: Result) => void;

/** Marks the store and the id generator that `limpet()` returns. Global, because the worker may have its own copy of this module. */
export const limpetMark = Symbol.for('limpet.store');

type JoinedRequest = Record<symbol, StoreRequest | undefined>;
type MiddlewareExchange = CurrentExchange & { readonly store?: SessionStore };

/** How many ids are remembered that were generated outside a request and may never be saved. */
const unsavedMax = 1_000;
/** How many sessions `all` reads before it yields to the event loop. */
const readAtOnce = 100;

/**
 * An express-session store on top of Limpet's sessions. Within a request, changes belong to that request, and its response waits for them.
 * Outside one, as in a socket handler or a job, each call is a separate commit and calls back when that is stored. A session whose primary
 * is another node is refused with LIMPET_MOVED.
 */
export class SessionStore extends EventEmitter {
  /** The key of this store's StoreRequest on a request. A WeakMap would keep every request in memory until the next full collection. */
  readonly #key = Symbol('limpet.store-request');
  readonly #unsaved = new Map<SessionId, StoreRequest>();
  /** How many requests are about to open each session. */
  readonly #openings = new TransientMap<string, number>();
  readonly #rules: MemoryStoreRules | null;

  /** With `rules` it stands in for the memory store of an unchanged app. */
  constructor(options: SchemaOptions = {}, rules: MemoryStoreRules | null = null) {
    super();
    this.#rules = rules;
    checkSchemaOptions(options);
    declareSchema(options);
    if (rules === null) currentRuntime()?.noteSessions?.();
    trackExchanges();
  }

  /** Runs the middleware of an unchanged app for a request. Only there does `get` open the request's own session. */
  runMiddleware<Result>({ request, response, sessionOwner }: CurrentExchange, middleware: () => Result): Result {
    const entered: MiddlewareExchange = { request, response, sessionOwner, store: this };
    return runInExchange(entered, middleware);
  }

  /** Returns the id for a new session, which is `id` if given. The request's previous session, if any, ends in the same write. */
  begin(request: IncomingMessage, id: SessionId | null = null): SessionId {
    const known = this.#joinedBy(request);
    if (known?.isOver === false) return known.begin(id);
    const current = currentExchange();
    if (current?.request === request && current.response?.writableEnded === false)
      return this.#join(current, exchangeOf(current), null, null).begin(id);
    // A memory store takes any id at any time, so nothing has to be remembered.
    if (this.#rules !== null)
      return id ?? this.#rules.engine.mint(currentRuntime()?.contextOf(request)?.session ?? null);
    const alone = new StoreRequest(this.#engine, null, outside(), null, null);
    const [oldest] = this.#unsaved.keys();
    if (this.#unsaved.size >= unsavedMax && oldest !== undefined) this.#unsaved.delete(oldest);
    this.#unsaved.set(alone.id, alone);
    return alone.begin();
  }

  /** Whether the id is one of this cluster's. */
  owns(sid: string): boolean {
    return this.#parse(sid, currentExchange()?.request) !== null;
  }

  /** Admission has verified the id that the request was routed by, and the middleware presents it three more times. */
  #parse(sid: string, request: IncomingMessage | undefined): SessionId | null {
    const routed = request && currentRuntime()?.contextOf(request)?.session;
    return routed && sid === routed ? routed : this.#engine.parse(sid);
  }

  /** The session, or null when there is none: unknown, ended or expired. */
  get(sid: string, callback: StoreCallback<StoredSession | null>): void {
    const current = currentExchange();
    const get = () => this.#get(sid, current);
    // Never synchronously: callers expect that of a store.
    if (!this.#isOpening(current)) {
      this.#settle(callback, get, null, true);
      return;
    }
    // As a memory store does. A busy worker thus works in batches ("Requests of a store run in three batches" in DESIGN.md).
    this.#countOpening(sid, 1);
    setImmediate(() => {
      this.#countOpening(sid, -1);
      this.#settle(callback, get);
    });
  }

  #countOpening(sid: string, added: number): void {
    const count = (this.#openings.get(sid) ?? 0) + added;
    if (count === 0) this.#openings.delete(sid);
    else this.#openings.set(sid, count);
  }

  /** Whether a `get` is that of the middleware, which opens the request's own session. */
  #isOpening(current: MiddlewareExchange | null): boolean {
    if (current === null || current.response === null || this.#joinedBy(current.request) !== undefined) return false;
    return this.#rules === null || current.store === this;
  }

  /** Stores the attributes that the request has changed, or all of them outside a request. An ended session is not revived. */
  set(sid: string, session: StoredSession, callback?: StoreCallback): void {
    this.#settle(callback, () => this.#change(sid, session, (own) => own.write(session, sid), true), session);
  }

  /** Refreshes the expiry. For a request's own session it also stores changes that express-session misses because it compares JSON. */
  touch(sid: string, session: StoredSession, callback?: StoreCallback): void {
    const isLive = 'req' in session;
    this.#settle(
      callback,
      () => this.#change(sid, session, (own) => (isLive ? own.write(session, sid) : own.touch(session, sid)), false),
      session,
    );
  }

  destroy(sid: string, callback?: StoreCallback): void {
    this.#settle(callback, () => {
      const id = this.#engine.parse(sid);
      const known = this.#requestOf(null);
      if (id === null || known?.former === id) return null;
      return known?.id === id ? known.destroy() : this.#alone(id, (own) => own?.destroy() ?? null, true);
    });
  }

  /** Lists this node's sessions that this version of the app can read, each with its `id`. */
  all(callback: StoreCallback<(StoredSession & { readonly id: string })[]>): void {
    this.#settle(callback, async () => {
      const found: (StoredSession & { readonly id: string })[] = [];
      for await (const [id, session] of this.#each()) found.push({ ...session, id });
      return found;
    });
  }

  /** Counts the sessions that `all` lists. */
  length(callback: StoreCallback<number>): void {
    this.#settle(callback, async () => {
      let count = 0;
      for await (const _ of this.#each()) count += 1;
      return count;
    });
  }

  /** Ends the sessions that `all` lists. */
  clear(callback?: StoreCallback): void {
    this.#settle(callback, async () => {
      for await (const [id] of this.#each()) await this.#alone(id, (own) => own?.destroy() ?? null);
    });
  }

  async *#each(): AsyncGenerator<[SessionId, StoredSession]> {
    let read = 0;
    for (const id of [...servedIds()]) {
      const session = await this.#read(id).catch(skipUnreadable);
      if (session !== null) yield [id, session];
      read += 1;
      if (read % readAtOnce === 0) await new Promise((resolve) => setImmediate(resolve));
    }
  }

  #get(sid: string, current: CurrentExchange | null): StoredSession | null | Promise<StoredSession | null> {
    const engine = this.#engine;
    const id = this.#parse(sid, current?.request);
    if (id === null) return null;
    if (current === null || !this.#isOpening(current)) {
      const known = current?.response ? this.#joinedBy(current.request) : undefined;
      return known?.isOver === false && known.id === id ? known.reload(Date.now()) : this.#read(id);
    }
    const exchange = exchangeOf(current);
    if (exchange.isGated && exchange.context.session === null && this.#rules === null)
      warnOnce('LIMPET_OTHER_COOKIE', new LimpetError('LIMPET_OTHER_COOKIE', { name: cookieName() }));
    // The client has disconnected. Never calling back keeps the handler from running.
    if (exchange.context.isOver) return new Promise(() => {});
    const join = (handle: SessionHandle | null): StoredSession | null | Promise<never> => {
      if (!exchange.context.isOver) return this.#join(current, exchange, id, handle).read(Date.now());
      engine.close(id, exchange.context.request);
      return new Promise(() => {});
    };
    const fail = (error: unknown): never => {
      this.#join(current, exchange, id, null).fail(error);
      throw error;
    };
    try {
      const loaded = this.#load(exchange, id);
      return loaded instanceof Promise ? loaded.then(join).catch(fail) : join(loaded);
    } catch (error) {
      return fail(error);
    }
  }

  #change(
    sid: string,
    session: StoredSession,
    act: (own: StoreRequest) => void,
    isSet: boolean,
  ): Promise<unknown> | null {
    const id = this.#parse(sid, currentExchange()?.request);
    if (id === null) throw new LimpetError('LIMPET_FOREIGN_ID');
    const known = this.#requestOf(session);
    if (known?.id !== id)
      return this.#alone(id, (own) => {
        if (own === null && this.#rules !== null) return isSet ? this.#create(id, act) : null;
        if (own === null) throw new LimpetError('LIMPET_SESSION_GONE', { attribute: '*' });
        act(own);
        return own.save();
      });
    act(known);
    return known.save(this.#openings.has(sid));
  }

  /** The engine refuses an id whose session has ended. */
  async #create(id: SessionId, act: (own: StoreRequest) => void): Promise<void> {
    const own = new StoreRequest(this.#engine, this.#rules, outside(), null, null);
    try {
      own.begin(id);
      act(own);
      await own.save();
    } finally {
      own.end();
    }
  }

  #joinedBy(request: unknown): StoreRequest | undefined {
    return (request as JoinedRequest | null | undefined)?.[this.#key];
  }

  #requestOf(session: object | null): StoreRequest | undefined {
    const request = (session && requestIn(session)) ?? currentExchange()?.request;
    const known = this.#joinedBy(request);
    return known?.isOver ? undefined : known;
  }

  #join(
    current: CurrentExchange,
    exchange: StoreExchange,
    id: SessionId | null,
    handle: SessionHandle | null,
  ): StoreRequest {
    const joined = new StoreRequest(this.#engine, this.#rules, exchange, id, handle);
    (current.request as unknown as JoinedRequest)[this.#key] = joined;
    return joined;
  }

  #read(id: SessionId): Promise<StoredSession | null> {
    return this.#alone(id, (own) => own?.read(Date.now()) ?? null);
  }

  /** Runs `act` on a session outside any request. `act` gets null if the session does not exist. To end one, the app need not be able to read it. */
  async #alone<Result>(
    id: SessionId,
    act: (own: StoreRequest | null) => Result,
    isEnding = false,
  ): Promise<Awaited<Result>> {
    const engine = this.#engine;
    const exchange = outside();
    let own = this.#unsaved.get(id) ?? null;
    try {
      if (own === null) {
        const handle = await this.#load(exchange, id);
        if (!isEnding) assertReadable(handle);
        if (handle !== null) own = new StoreRequest(engine, this.#rules, exchange, id, handle);
      }
      this.#unsaved.delete(id);
      return await act(own);
    } finally {
      own?.end();
      engine.close(id, exchange.context.request);
    }
  }

  get #engine(): Engine {
    return this.#rules?.engine ?? clusterEngine();
  }

  /** Opens the session and waits until its commits are stored, because express-session hands all of it to the app without access tracking. */
  #load({ context }: StoreExchange, id: SessionId): SessionHandle | null | Promise<SessionHandle | null> {
    const engine = this.#engine;
    // Admission has checked the cache only for the session that the balancer has routed by.
    if (this.#rules !== null && context.session !== id) engine.doubt?.(id);
    const onceStored = (handle: SessionHandle | null) => {
      if (handle === null || !this.#isOwn(handle)) return null;
      const verdict = engine.safe(handle, context.request);
      return verdict instanceof Promise || verdict.kind !== 'safe' ? rejectUnsafe(verdict).then(() => handle) : handle;
    };
    // The session log needs no promise, and with AsyncLocalStorage each one is expensive.
    const opened = engine.open(id, context.request, context.waitLeftMs, isReadable);
    const loaded = opened instanceof Promise ? opened.then(onceStored) : onceStored(opened);
    if (!(loaded instanceof Promise)) return loaded;
    const from = performance.now();
    return loaded.finally(() => {
      if (context.waitLeftMs !== undefined) context.waitLeftMs -= performance.now() - from;
    });
  }

  /** A session without the name of a store is from `limpet()` or `session()`, under the cluster's cookie. */
  #isOwn({ attributes }: SessionHandle): boolean {
    if (this.#rules === null) return true;
    const store = attributes.get(storeAttribute);
    if (store === undefined) return this.#rules.cookieName === cookieName();
    return isCurrentName(store, this.#rules) || this.#rules.names.includes(String(decode(store)));
  }

  /** Calls back synchronously if `work` is synchronous and not `isDeferred`, so that an ending response is written in one piece. */
  #settle<Result>(
    callback: StoreCallback<Result> | undefined,
    work: () => Result | Promise<Result>,
    session: object | null = null,
    isDeferred = false,
  ): void {
    const reported = callback ?? (() => {});
    const own = (error: unknown): unknown => {
      assignError(error, this.#requestOf(session)?.refuse ?? warnUncaught);
      return error;
    };
    let result: Result | Promise<Result>;
    try {
      result = work();
    } catch (error) {
      if (isDeferred) process.nextTick(reported, own(error));
      else reported(own(error));
      return;
    }
    if (!(result instanceof Promise)) {
      if (isDeferred) process.nextTick(reported, null, result);
      else reported(null, result);
      return;
    }
    // `nextTick` keeps an exception in the callback from becoming a promise rejection.
    result.then(
      (found) => process.nextTick(reported, null, found),
      (error: unknown) => process.nextTick(reported, own(error)),
    );
  }
}

function clusterEngine(): Engine {
  const engine = currentEngine();
  if (engine.sealer === undefined) return engine;
  throw new LimpetError('LIMPET_STORE_CANNOT', {
    what: "sessions are sealed in cookies, and the cookie of express-session or similar middleware holds only an id; use limpet's own session()",
  });
}

const outside = (): StoreExchange => ({
  context: { request: randomRequestId(), keyed: null },
  response: null,
  isGated: false,
});

function exchangeOf({ request, response, sessionOwner }: CurrentExchange): StoreExchange {
  const context = currentRuntime()?.contextOf(request) ?? null;
  return context === null ? { ...outside(), response } : { context, response, isGated: true, sessionOwner };
}

/** The session objects of both middlewares refer to their request, also when they are saved from another async context. */
function requestIn(session: object): unknown {
  const { req } = session as { readonly req?: unknown };
  if (req instanceof IncomingMessage) return req;
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request');
  return key === undefined ? req : (Reflect.get(session, key) as { raw?: unknown })?.raw;
}

function skipUnreadable(error: unknown): null {
  if (error instanceof LimpetError && error.code === 'LIMPET_SESSION_SCHEMA') return null;
  throw error;
}
