import type { ServerResponse } from 'node:http';
import { type Encoded, idleTimeoutAttribute, type LimpetError, type SessionId } from '@limpet/core';
import { assertCopyable, decode, encode, isSameEncoding } from '../codec/codec.ts';
import { ResponseCookie } from '../cookie/session-cookie.ts';
import { type CookieData, cookieAttribute, lifeOf, moveExpiry, readCookieData } from '../cookie/stored-cookie.ts';
import type { Engine, SessionHandle } from '../engine/engine.ts';
import { orRefuse } from '../engine/request-errors.ts';
import { isTooLarge, unloadedBy } from '../engine/verdict.ts';
import type { WantedIdleTimeout } from '../request/idle-timeout.ts';
import { RequestSession } from '../request/request-session.ts';
import { schemaAttribute } from '../request/schema.ts';
import type { Session } from '../request/types.ts';
import type { WorkerRequestContext } from '../runtime/context.ts';
import { cookieName, currentRuntime } from '../runtime/standalone.ts';
import { refuseRequest, warnUncaught } from './refusal.ts';
import { ResponseEnd } from './response-end.ts';

/** A session in the format of express-session. */
export interface StoredSession {
  cookie: CookieData;
  [attribute: string]: unknown;
}

/** The request that a store works for. `isGated`: a worker's gate holds its response. */
export interface StoreExchange {
  readonly context: Pick<WorkerRequestContext, 'request' | 'keyed'> & Partial<WorkerRequestContext>;
  /** Null outside an HTTP request. */
  readonly response: ServerResponse | null;
  readonly isGated: boolean;
}

/**
 * One request of an app that uses Limpet as the store of another middleware, such as express-session. That middleware reads and writes
 * whole sessions. This class commits only the attributes that the request has changed, so overlapping requests do not undo each other's
 * changes.
 */
export class StoreRequest {
  readonly #machine: RequestSession;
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
  /** True during `res.end()`, in which the middleware saves the session. */
  #isEnding = false;

  /** Responds to the request after a session error that the app has not caught. */
  readonly refuse = (error: LimpetError): void => {
    const res = this.#response;
    if (res === null) warnUncaught(error);
    else
      refuseRequest({ req: res.req, res, context: this.#context, reach: () => this.#machine.reach(null, true) }, error);
  };

  constructor(engine: Engine, exchange: StoreExchange, presented: SessionId | null, held: SessionHandle | null) {
    const { context, response, isGated } = exchange;
    this.#isGated = isGated;
    this.#context = context;
    this.#response = response;
    this.#hasId = held !== null;
    for (const [name, value] of held?.attributes ?? []) this.#known.set(name, value);
    let shown: Session | undefined;
    this.#machine = new RequestSession(engine, context, presented, held, {
      // The other layer decides when it sends its cookie; it may write a new session after the head.
      isHeadSent: () => false,
      makeCookie: () => new ResponseCookie({}),
      show: (session) => {
        shown = session;
        this.#session = session;
      },
      sizeLimits: currentRuntime()?.sizeLimits,
      wantedLife: () => this.#wantedLife,
      refuse: this.refuse,
    });
    this.#session = shown;
    if (response !== null) this.#follow(context, response);
  }

  /** The session could not be loaded. The app's response is replaced by an error, or by a retry on another node. */
  fail(error: unknown): void {
    this.#machine.fail(unloadedBy(error));
  }

  get id(): SessionId {
    return this.#machine.id;
  }

  /** Returns the id for a new session. The previous session, if any, ends in the same write. */
  begin(): SessionId {
    if (this.#hasId) {
      this.former = this.#machine.id;
      void this.#machine.regenerate();
    }
    this.#hasId = true;
    this.#known.clear();
    return this.#machine.id;
  }

  /** The session as it was saved last; null when there is none, or its cookie has expired. */
  read(now: number): StoredSession | null {
    const held = this.#machine.held();
    if (held === null || held.deleted || held.mark.version === 0) return null;
    this.#known.clear();
    const attributes: Record<string, unknown> = {};
    for (const [name, bytes] of held.attributes) {
      if (name === schemaAttribute || name === idleTimeoutAttribute) continue;
      this.#known.set(name, bytes);
      if (name !== cookieAttribute) attributes[name] = decode(bytes);
    }
    const stored = held.attributes.get(cookieAttribute);
    const cookie = readCookieData(stored === undefined ? {} : (decode(stored) as CookieData), now);
    return cookie === null ? null : { ...attributes, cookie };
  }

  /** Discards the request's unsaved changes and reads the session again. */
  async reload(now: number): Promise<StoredSession | null> {
    if (this.#machine.held()?.deleted) {
      // Waits until the tombstone is stored. The response reports any changes that were refused.
      await this.#machine.save().catch(() => {});
      return null;
    }
    await this.#machine.reload();
    await this.#machine.save();
    return this.read(now);
  }

  /**
   * Applies the differences from what this request has read. Throws LIMPET_NOT_COPYABLE, LIMPET_SESSION_TOO_LARGE or LIMPET_SESSION_GONE.
   * During `res.end()` the app can no longer handle a size error, so Limpet replaces the response.
   */
  write(session: StoredSession): void {
    try {
      this.#write(session);
    } catch (error) {
      if (this.#isEnding && isTooLarge(error)) this.#machine.refuse(error);
      throw error;
    }
  }

  #write(session: StoredSession): void {
    for (const [name, value] of Object.entries(session)) if (name !== 'cookie') this.#put(name, value);
    for (const name of this.#known.keys()) {
      if (name === cookieAttribute || Object.hasOwn(session, name)) continue;
      Reflect.deleteProperty(this.#target, name);
      this.#known.delete(name);
    }
    // A job may store a session that no cookie belongs to.
    this.touch((session as Partial<StoredSession>).cookie ?? {});
    this.#machine.announce(false);
  }

  /** Moves the expiry, and nothing else. */
  touch(cookie: object): void {
    const stored = this.#known.get(cookieAttribute);
    const moved = moveExpiry(stored === undefined ? null : (decode(stored) as CookieData), cookie);
    if (moved !== null) {
      const ms = lifeOf(moved);
      this.#wantedLife = {
        ms,
        isOwn: ms !== null || this.#machine.held()?.attributes.has(idleTimeoutAttribute) === true,
      };
      this.#put(cookieAttribute, moved);
    }
    this.#machine.touch();
  }

  /** Resolves when all changes are stored. Returns null if the gate is going to wait for that instead. */
  save(): Promise<void> | null {
    return this.#isHeldBack ? null : this.#machine.save();
  }

  /** Returns a promise or null, like `save`. */
  destroy(): Promise<void> | null {
    const destroyed = this.#machine.destroy();
    if (!this.#isHeldBack) return destroyed;
    destroyed.catch(() => {});
    return null;
  }

  /** Needed only without a response, whose end does this otherwise. */
  end(): void {
    this.#machine.end();
  }

  /** Whether the whole response is about to pass through the gate, which commits and waits. */
  get #isHeldBack(): boolean {
    return this.#isGated && this.#isEnding && this.#response?.headersSent === false;
  }

  get #target(): Session {
    if (this.#session === undefined) void this.#machine.regenerate();
    return this.#session as Session;
  }

  #put(name: string, value: unknown): void {
    const bytes = encode(name, value);
    const known = this.#known.get(name);
    if (known !== undefined && isSameEncoding(bytes, known)) return;
    Reflect.set(this.#target, name, value);
    this.#known.set(name, bytes);
  }

  #follow(context: StoreExchange['context'], response: ServerResponse): void {
    const machine = this.#machine;
    const ending = new ResponseEnd(response, machine);
    const over = (): void => {
      this.isOver = true;
    };
    const end = response.end;
    const self = this;
    response.end = function (this: ServerResponse, ...args: unknown[]) {
      if (!this.headersSent) orRefuse(self.refuse, () => refuseUncopyable(Reflect.get(this.req, 'session')));
      self.#isEnding = true;
      try {
        return Reflect.apply(end, this, args);
      } finally {
        self.#isEnding = false;
      }
    } as typeof response.end;
    if (!this.#isGated) {
      response.once('close', () => ending.closed(over));
      return;
    }
    context.participant = {
      reach: (answer) => machine.reach(answer),
      delivered: () => machine.delivered(),
      end: (reported) =>
        ending.closed(() => {
          over();
          reported();
        }),
      held: () => machine.held(),
      cookieName: cookieName(),
    };
  }
}

/**
 * express-session saves during `res.end()` and reports errors only after the response. So values are checked before, while the app can
 * still send an error page. An invalid value is deleted, so that it throws only once.
 */
function refuseUncopyable(session: unknown): void {
  if (typeof session !== 'object' || session === null) return;
  for (const [name, value] of Object.entries(session)) {
    if (name === 'cookie') continue;
    try {
      assertCopyable(name, value);
    } catch (error) {
      Reflect.deleteProperty(session, name);
      throw error;
    }
  }
}
