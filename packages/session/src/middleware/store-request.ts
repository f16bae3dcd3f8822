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

/** A session as the app's own session layer has it: its attributes, and the data of its cookie. */
export interface StoredSession {
  cookie: CookieData;
  [attribute: string]: unknown;
}

/** The request that a store works for. `context`: null where no gate holds the answer. */
export interface StoreExchange {
  readonly context: Pick<WorkerRequestContext, 'request' | 'keyed'> & Partial<WorkerRequestContext>;
  /** Null when nobody waits for an answer with it. */
  readonly response: ServerResponse | null;
  readonly isGated: boolean;
}

/**
 * One request of an app whose sessions belong to another session layer, such as express-session, and live here. That layer
 * reads a whole session and writes a whole one; here it becomes what `req.session` of Limpet's own middleware would have
 * been told: the attributes that this request has changed. So two overlapping requests do not undo each other's changes.
 */
export class StoreRequest {
  readonly #machine: RequestSession;
  readonly #isGated: boolean;
  readonly #context: StoreExchange['context'];
  readonly #response: ServerResponse | null;
  /** The attributes as this request has read or written them last. */
  readonly #known = new Map<string, Encoded>();
  /** What changes are told to; undefined after `destroy`. */
  #session: Session | undefined;
  #hasId: boolean;
  #wantedLife: WantedIdleTimeout | null = null;
  /** The session that ends in the write that makes the present one. */
  former: SessionId | null = null;
  /** Its answer is over: whoever still changes the session does it for no request. */
  isOver = false;
  /** The app ends its answer, and its session layer is at work before a byte of it is written. */
  #isEnding = false;

  /** Answers the request with an error of its session that the app has not caught. */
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

  /** The session could not be loaded: the client learns that, or another node serves it, whatever the app answers. */
  fail(error: unknown): void {
    this.#machine.fail(unloadedBy(error));
  }

  get id(): SessionId {
    return this.#machine.id;
  }

  /** The id for a session that begins now. The one before it, if any, ends in the same write. */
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

  /** The same anew: what this request has changed since its last save is taken back. */
  async reload(now: number): Promise<StoredSession | null> {
    if (this.#machine.held()?.deleted) {
      // Waits until the end is safe. What was changed meanwhile is refused by the answer.
      await this.#machine.save().catch(() => {});
      return null;
    }
    await this.#machine.reload();
    await this.#machine.save();
    return this.read(now);
  }

  /**
   * Takes over what differs from what this request has read. Throws LIMPET_NOT_COPYABLE, LIMPET_SESSION_TOO_LARGE and LIMPET_SESSION_GONE. An answer
   * that the app is ending cannot be changed by the app any more: it is replaced by an error.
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

  /** Resolves when everything written is saved. Null: nobody need wait, because the answer itself does. */
  save(): Promise<void> | null {
    return this.#isHeldBack ? null : this.#machine.save();
  }

  /** The same for the end of the session. */
  destroy(): Promise<void> | null {
    const destroyed = this.#machine.destroy();
    if (!this.#isHeldBack) return destroyed;
    destroyed.catch(() => {});
    return null;
  }

  /** For a request without an answer; one with an answer ends by itself. */
  end(): void {
    this.#machine.end();
  }

  /** Nothing of the answer has been written, and all of it comes now, through the gate, which commits and waits (P4). */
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
      end: (told) =>
        ending.closed(() => {
          over();
          told();
        }),
      held: () => machine.held(),
      cookieName: cookieName(),
    };
  }
}

/**
 * A session layer that saves while the answer ends can only complain when it is out. So what cannot be copied is refused
 * before, where the app can still answer with an error of its own; it is dropped, that one mistake is reported once.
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
