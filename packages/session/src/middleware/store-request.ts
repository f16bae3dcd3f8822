import type { ServerResponse } from 'node:http';
import {
  type Encoded,
  idleTimeoutAttribute,
  isForSharedCaches,
  type LimpetError,
  type SessionId,
  sharedCacheHeaders,
} from '@limpet/core';
import { decode, encode, isSameEncoding } from '../codec/codec.ts';
import { asJson } from '../codec/storable.ts';
import { ResponseCookie } from '../cookie/session-cookie.ts';
import { cookieAttribute, decodeCookie, isProlonged, lifeAt, lifeOf, moveExpiry } from '../cookie/stored-cookie.ts';
import {
  type Engine,
  isTooLarge,
  type PendingVerdict,
  type SessionHandle,
  unloadedBy,
  unsavedBy,
  warnFailed,
} from '../engine/engine.ts';
import type { ResponseHooks } from '../request/facade.ts';
import type { WantedIdleTimeout } from '../request/hidden-attributes.ts';
import { RequestSession } from '../request/request-session.ts';
import type { Session } from '../request/types.ts';
import {
  cookieName,
  currentRuntime,
  joinGate,
  type Participant,
  type WorkerRequestContext,
} from '../runtime/runtime.ts';
import { refuseRequest, warnUncaught } from './refusal.ts';
import { ResponseEnd } from './response.ts';
import {
  attributesOf,
  isCurrentName,
  isHiddenAttribute,
  type MemoryStoreRules,
  type StoredSession,
  sessionOf,
  sidAttribute,
  storeAttribute,
} from './stored-session.ts';

/** The request that a store works for. `isGated`: a worker's gate holds its response. */
export interface StoreExchange {
  readonly context: Pick<WorkerRequestContext, 'request' | 'keyed'> & Partial<WorkerRequestContext>;
  /** Null outside an HTTP request. */
  readonly response: ServerResponse | null;
  readonly isGated: boolean;
  readonly sessionOwner?: object | undefined;
}

/** Expiries that have moved too little to be written. While this process has the session, the app still reads them exactly. */
const unstoredExpiries = new WeakMap<SessionHandle, Date>();

const cacheLines = new RegExp(`\\r\\n(cache-control|${sharedCacheHeaders.join('|')}):([^\\r]*)`, 'gi');

/** Reads Node's finished head, because `getHeader` lacks the headers that were passed to `writeHead`. */
function invitesSharedCaches(response: ServerResponse): boolean {
  const head = String(Reflect.get(response, '_header'));
  if (head.search(cacheLines) < 0) return false;
  return [...head.matchAll(cacheLines)].some(
    ([, name = '', value = '']) => name.toLowerCase() !== 'cache-control' || isForSharedCaches(value),
  );
}

/**
 * One request of an app that uses Limpet as the store of another middleware, such as express-session. That middleware reads and writes
 * whole sessions. This class commits only the attributes that the request has changed, so overlapping requests do not undo each other's
 * changes.
 */
export class StoreRequest implements ResponseHooks, Participant {
  readonly sizeLimits = currentRuntime()?.sizeLimits;
  readonly #machine: RequestSession;
  readonly #engine: Engine;
  /** Null unless the store stands in for the app's memory store. */
  readonly #rules: MemoryStoreRules | null;
  readonly #isGated: boolean;
  readonly #context: StoreExchange['context'];
  readonly #response: ServerResponse | null;
  /** The attributes as this request has read or written them last. */
  readonly #known = new Map<string, Encoded>();
  /** The facade that receives the changes. Undefined after `destroy`. */
  #session: Session | undefined;
  #hasId: boolean;
  #wantedLife: WantedIdleTimeout | null = null;
  /** The session that ends in the write that creates the current one. */
  former: SessionId | null = null;
  /** The response has ended, so later changes count as made outside a request. */
  isOver = false;
  /** Set by `save`, for the gate. */
  mayCommitLater = false;
  /** True during `res.end()`, in which the middleware saves the session. */
  #isEnding = false;
  #hasWritten = false;
  /** The request has changed more than the expiry. */
  #hasChanged = false;
  #hasPassedCommitPoint = false;
  readonly #sessionOwner: object | undefined;
  /** Null outside an HTTP request. */
  readonly #ending: ResponseEnd | null;

  /** Responds to the request after a session error that the app has not caught. */
  readonly refuse = (error: LimpetError): void => {
    const res = this.#response;
    if (res === null) warnUncaught(error);
    else
      refuseRequest(
        { req: res.req, res, context: this.#context, commit: () => this.#machine.commit(null, true) },
        error,
      );
  };

  constructor(
    engine: Engine,
    rules: MemoryStoreRules | null,
    exchange: StoreExchange,
    presented: SessionId | null,
    handle: SessionHandle | null,
  ) {
    const { context, response, isGated } = exchange;
    this.#engine = engine;
    this.#rules = rules;
    this.#isGated = isGated;
    this.#context = context;
    this.#response = response;
    this.#sessionOwner = exchange.sessionOwner;
    // A new session is placed with the one that the balancer has routed by, so that all sessions of a user are on one node.
    const sibling = presented ?? context.session ?? null;
    this.#machine = new RequestSession(engine, context, sibling, handle, this);
    const readable = this.#machine.handle();
    this.#hasId = readable !== null;
    if (readable !== null) for (const [name, value] of readable.attributes) this.#known.set(name, value);
    this.#ending = response === null ? null : new ResponseEnd(response, this.#machine);
    if (response === null) return;
    this.#watchEnd(response);
    if (isGated) joinGate(context, this, presented);
    else response.once('close', () => this.end());
  }

  // ——— ResponseHooks ———

  /** The other middleware decides when it sends its cookie; it may write a new session after the head. */
  isHeadSent(): boolean {
    return false;
  }

  isErrorResponse(): boolean {
    return (this.#response?.statusCode ?? 0) >= 400;
  }

  isOnlyProlonging(): boolean {
    return !this.#hasChanged;
  }

  makeCookie(): ResponseCookie {
    return new ResponseCookie({});
  }

  show(session: Session | undefined): void {
    this.#session = session;
  }

  wantedLife(): WantedIdleTimeout | null {
    return this.#wantedLife;
  }

  // ——— Participant ———

  /** The headers of an unchanged app stay as they are, unless they would hand its session cookie to other users. */
  get cookieName(): string | undefined {
    if (this.#rules === null) return cookieName();
    return this.#response !== null && invitesSharedCaches(this.#response) ? this.#rules.cookieName : undefined;
  }

  reach(stored: Uint8Array | null): PendingVerdict {
    if (!this.#hasPassedCommitPoint && this.#response !== null) this.#writeUnsaved(this.#response, this.#sessionOwner);
    this.#hasPassedCommitPoint = true;
    this.mayCommitLater = false;
    return this.#machine.commit(stored);
  }

  delivered(): void {
    this.#machine.delivered();
  }

  held(): SessionHandle | null {
    return this.#machine.handle();
  }

  end(over?: () => void): void {
    if (this.#ending === null) this.#machine.end();
    this.#ending?.closed(() => {
      this.isOver = true;
      over?.();
    });
  }

  // ——— Called by the store ———

  /** The session could not be loaded. The app's response is replaced by an error, or by a retry on another node. */
  fail(error: unknown): void {
    this.#machine.fail(unloadedBy(error));
  }

  get id(): SessionId {
    return this.#machine.id;
  }

  /** Returns the id for a new session, which is `id` if given. The previous session, if any, ends in the same write. */
  begin(id: SessionId | null = null): SessionId {
    if (this.#hasId) {
      this.former = this.#machine.id;
      void this.#machine.regenerate();
    }
    this.#hasId = true;
    this.#known.clear();
    if (id !== null) this.#machine.assignId(id);
    return this.#machine.id;
  }

  /** The session as it was saved last; null when there is none, or its cookie has expired. */
  read(now: number): StoredSession | null {
    const handle = this.#machine.handle();
    if (handle === null || handle.deleted || handle.mark.version === 0) return null;
    this.#known.clear();
    for (const [name, bytes] of handle.attributes) this.#known.set(name, bytes);
    const session = sessionOf(handle.attributes, now);
    const expires = unstoredExpiries.get(handle);
    if (session?.cookie?.expires instanceof Date && expires !== undefined)
      session.cookie = { ...session.cookie, expires };
    return session;
  }

  /** Discards the request's unsaved changes and reads the session again. */
  async reload(now: number): Promise<StoredSession | null> {
    if (this.#machine.handle()?.deleted) {
      // Waits until the tombstone is stored. The response reports any changes that were refused.
      await this.#machine.save().catch(() => {});
      return null;
    }
    // The response that waits in the gate acknowledges the changes that the middleware has saved with it.
    if (this.#response?.writableEnded && !this.#hasPassedCommitPoint) await this.#machine.save();
    await this.#machine.reload();
    await this.#machine.save();
    return this.read(now);
  }

  /**
   * Applies the differences from what this request has read. Throws LIMPET_NOT_COPYABLE, LIMPET_SESSION_TOO_LARGE or LIMPET_SESSION_GONE.
   * Then only an error page of the app is sent, unless a later write succeeds.
   */
  write(session: StoredSession, sid: string): void {
    this.#hasWritten = true;
    try {
      this.#write(session, sid);
      this.#machine.unsaved = null;
    } catch (error) {
      this.#machine.rollback();
      this.#machine.unsaved = unsavedBy(error);
      // The middleware reports the error only after the response.
      if (this.#isEnding && isTooLarge(error)) this.#machine.refuse(error);
      if (this.#isEnding && !this.#isGated) this.refuse(error as LimpetError);
      throw error;
    }
  }

  #write(session: StoredSession, sid: string): void {
    const rules = this.#rules;
    const attributes = attributesOf(session, rules?.keepsJson === true);
    const removed: string[] = [];
    for (const name of this.#known.keys()) if (!attributes.has(name) && !isHiddenAttribute(name)) removed.push(name);
    if (rules !== null && !isCurrentName(this.#known.get(storeAttribute), rules))
      attributes.set(storeAttribute, rules.names[0]);
    if (sid !== this.id) attributes.set(sidAttribute, sid);
    const changed = new Map<string, Encoded>();
    for (const [name, value] of attributes) {
      const bytes = encode(name, value);
      if (this.#isKnown(name, value, bytes)) continue;
      this.#hasChanged = true;
      Reflect.set(this.#target, name, value);
      changed.set(name, bytes);
    }
    this.#hasChanged ||= removed.length > 0;
    for (const name of removed) Reflect.deleteProperty(this.#target, name);
    this.touch(session, sid);
    for (const name of removed) this.#known.delete(name);
    for (const [name, bytes] of changed) this.#known.set(name, bytes);
    this.#machine.announce(false);
  }

  /** Equal JSON can have two encodings. Taken for a change, it would overwrite the change of an overlapping request. */
  #isKnown(name: string, value: unknown, bytes: Encoded): boolean {
    const known = this.#known.get(name);
    if (known === undefined) return false;
    if (isSameEncoding(bytes, known)) return true;
    if (this.#rules?.keepsJson !== true) return false;
    const before = asJson(name, decode(known));
    return typeof value === 'object' ? JSON.stringify(before) === JSON.stringify(value) : before === value;
  }

  /** Moves the expiry, and nothing else. A session that another request has ended has none to move. */
  touch(session: StoredSession, sid: string): void {
    if (this.#machine.handle()?.deleted) return;
    const rules = this.#rules;
    // A job may store a session that no cookie belongs to.
    const { cookie } = session as Partial<StoredSession>;
    const known = this.#known.get(cookieAttribute);
    const stored = known === undefined ? null : decodeCookie(known);
    const moved = moveExpiry(stored, cookie ?? {});
    this.#hasChanged ||= cookie === undefined || (moved !== null && (stored === null || !isProlonged(stored, moved)));
    const handle = this.#machine.handle();
    if (handle !== null && moved === null && cookie?.expires) unstoredExpiries.set(handle, new Date(cookie.expires));
    else if (handle !== null) unstoredExpiries.delete(handle);
    if (moved !== null && rules !== null) {
      const ms = rules.lifeOf?.(session, sid) ?? lifeAt(moved, Date.now());
      this.#wantedLife = { ms: ms ?? rules.idleMs, isOwn: true, isEvictable: ms === null };
    } else if (moved !== null) {
      const ms = lifeOf(moved);
      this.#wantedLife = {
        ms,
        isOwn: ms !== null || handle?.attributes.has(idleTimeoutAttribute) === true,
      };
    }
    if (moved !== null && (cookie !== undefined || rules === null)) {
      Reflect.set(this.#target, cookieAttribute, moved);
      this.#known.set(cookieAttribute, encode(cookieAttribute, moved));
    } else if (cookie === undefined && rules !== null && this.#known.delete(cookieAttribute))
      Reflect.deleteProperty(this.#target, cookieAttribute);
    this.#machine.touch();
  }

  /**
   * Resolves when all changes are stored. Returns null if the gate is going to wait for that instead. `isAwaited`: another request is
   * about to open the session, and should see the changes.
   */
  save(isAwaited = false): Promise<void> | null {
    if (!this.#isHeldBack) return this.#machine.save();
    this.mayCommitLater = !isAwaited;
    return null;
  }

  /** Returns a promise or null, like `save`. */
  destroy(): Promise<void> | null {
    const destroyed = this.#machine.destroy();
    if (!this.#isHeldBack) return destroyed;
    destroyed.catch(() => {});
    return null;
  }

  /** Whether the whole response is about to pass through the gate, which commits and waits. */
  get #isHeldBack(): boolean {
    return this.#isGated && this.#isEnding && this.#response?.headersSent === false;
  }

  get #target(): Session {
    if (this.#session === undefined) void this.#machine.regenerate();
    return this.#session as Session;
  }

  /**
   * Saves changes that the middleware would save too late or never: express-session saves only at the end of a response that is sent in
   * pieces, and the memory store of @fastify/session shares its objects with the app, which need not save them at all.
   */
  #writeUnsaved(response: ServerResponse, sessionOwner: object | undefined): void {
    if (sessionOwner === undefined ? response.writableEnded : this.#hasWritten) return;
    const session: unknown = Reflect.get(sessionOwner ?? response.req, 'session');
    if (typeof session !== 'object' || session === null) return;
    const sid: unknown = Reflect.get(session, sessionOwner === undefined ? 'id' : 'sessionId');
    if (typeof sid !== 'string' || this.#session === undefined || this.#engine.parse(sid) !== this.id) return;
    const isNew = this.#known.size === 0;
    if (isNew && (sessionOwner !== undefined || Object.keys(session).every((name) => name === 'cookie'))) return;
    try {
      // express-session could never again read a session that has no JSON.
      if (sessionOwner === undefined) attributesOf(session, true);
      this.write(session as StoredSession, sid);
    } catch (error) {
      this.#machine.unsaved = unsavedBy(error);
      warnFailed(this.#context.request, error);
    }
  }

  #watchEnd(response: ServerResponse): void {
    const end = response.end;
    const self = this;
    response.end = function (this: ServerResponse, ...args: unknown[]) {
      self.#isEnding = true;
      try {
        return Reflect.apply(end, this, args);
      } catch (error) {
        if (self.#refuseWithoutJson(Reflect.get(this.req, 'session'))) return this;
        throw error;
      } finally {
        self.#isEnding = false;
      }
    } as typeof response.end;
  }

  /** express-session throws in `res.end()` if the session has no JSON, and ignores every later `end`: the client would wait for ever. Returns whether it has responded. */
  #refuseWithoutJson(session: unknown): boolean {
    try {
      attributesOf(session ?? {}, true);
      return false;
    } catch (error) {
      this.#machine.unsaved = unsavedBy(error);
      this.refuse(error as LimpetError);
      return true;
    }
  }
}
