import { inspect } from 'node:util';
import {
  type IdempotencyDigests,
  idleTimeoutAttribute,
  LimpetError,
  printable,
  type RequestId,
  type SessionId,
} from '@limpet/core';
import { assertCopyable } from '../codec/codec.ts';
import type { ResponseCookie, SessionCookie } from '../cookie/session-cookie.ts';
import { nextTick } from '../engine/deferral.ts';
import type { SessionHandle } from '../engine/engine.ts';
import { assignError, orRefuse } from '../engine/request-errors.ts';
import { schemaAttribute } from './hidden-attributes.ts';
import { AccessTracker, type SessionSettings, type SharedAttributes } from './shared-attributes.ts';
import type { Session, SessionCallback, SessionData } from './types.ts';

/** What the request's session layer needs of the response it belongs to. */
export interface ResponseHooks extends SessionSettings {
  readonly isHeadSent: () => boolean;
  /** Whether the app's response has an error status, and so acknowledges no change. */
  readonly isErrorResponse?: () => boolean;
  /** The request's method. Absent outside a request. */
  readonly method?: string | undefined;
  readonly makeCookie: () => ResponseCookie;
  /** Sets `req.session`, to undefined after `destroy`. */
  readonly show: (session: Session | undefined) => void;
  /** Responds to the request after a session error that the app has not caught. */
  readonly refuse: (error: LimpetError) => void;
}

/** Whether the response head leaves the client's session id alone (`keep`), sets it (`give`) or clears it (`clear`). */
export type SessionIdUpdate =
  { readonly kind: 'keep' } | { readonly kind: 'give'; readonly id: SessionId } | { readonly kind: 'clear' };

/** One session as one request sees it. `regenerate` and `destroy` start a new scope. */
export interface SessionScope {
  readonly accesses: AccessTracker;
  /** Null until the first write to a new session: empty sessions are not created. */
  handle: SessionHandle | null;
  live: SharedAttributes | null;
  /** The id of a new session, generated on first access. */
  id: SessionId | null;
  /** The id whose placement it keeps. */
  readonly sibling: SessionId | null;
  /** Made by this request and not committed yet. */
  isDraft: boolean;
  /** Destroyed or replaced by this request: nothing can be changed in it. */
  isOver: boolean;
  /** The scope that this one replaces. */
  former: SessionScope | null;
  /** Responds to the request after a session error that the app has not caught. */
  readonly refuse: (error: LimpetError) => void;
}

export function newScope(
  request: RequestId,
  keyed: IdempotencyDigests | null,
  hooks: ResponseHooks,
  sibling: SessionId | null,
): SessionScope {
  const accesses = new AccessTracker(request, keyed, hooks);
  return {
    accesses,
    sibling,
    refuse: hooks.refuse,
    handle: null,
    live: null,
    id: null,
    isDraft: false,
    isOver: false,
    former: null,
  };
}

/** Drops the request's uncommitted changes, also those in a session that it wanted to end and that now goes on. */
export function abortScope(last: SessionScope): void {
  for (let scope: SessionScope | null = last; scope !== null; scope = scope.former) {
    scope.accesses.isAborted = true;
    scope.live?.abort(scope.accesses);
  }
}

/** Throws when no change to the attribute could be committed any more. */
export function assertChangeable({ isOver, handle, accesses }: SessionScope, attribute: string): void {
  if (isOver || handle?.deleted) {
    accesses.hasWritten = true;
    throw new LimpetError('LIMPET_SESSION_GONE', { attribute: printable(attribute) });
  }
  if (accesses.isAborted) throw new LimpetError('LIMPET_SESSION_LOG_FULL');
}

/** Holds the attributes behind a facade. */
export interface AttributeOwner {
  read(scope: SessionScope, name: string): unknown;
  has(scope: SessionScope, name: string): boolean;
  list(scope: SessionScope): string[];
  /** `mostBytes` is an upper bound of the value's encoded size. */
  write(scope: SessionScope, name: string, value: unknown, mostBytes: number): void;
  remove(scope: SessionScope, name: string): void;
}

/** The implementation of `req.session` (`RequestSession`). */
export interface FacadeOwner extends AttributeOwner {
  idOf(scope: SessionScope): SessionId;
  readonly cookie: SessionCookie;
  regenerate(): Promise<void>;
  renew(): Promise<void>;
  destroy(): Promise<void>;
  save(): Promise<void>;
  reload(): Promise<void>;
  update<Result>(change: (session: Partial<SessionData>) => Result): Result;
  rollback(): readonly string[];
  touch(): void;
}

/** Names that are not attributes, and why. */
const reservedNames: ReadonlyMap<string, string> = new Map([
  ...['id', 'cookie', schemaAttribute, idleTimeoutAttribute].map(
    (name) => [name, 'belongs to the session itself'] as const,
  ),
  ...['regenerate', 'renew', 'destroy', 'save', 'reload', 'touch', 'update', 'rollback'].map(
    (name) => [name, 'is a method of the session'] as const,
  ),
  // Copied by assignment (Object.assign, a merge) these would change the prototype of the app's own objects.
  ['__proto__', 'is not safe in copies of the session'],
  ['constructor', 'is not safe in copies of the session'],
]);

export const isReservedName = (name: string): boolean => reservedNames.has(name);

/** Makes `console.log(req.session)` show the attributes, and `req.session.hasOwnProperty` work. */
const facadePrototype: object = Object.create(Object.prototype, {
  [inspect.custom]: {
    value(this: object, _depth: number, options: object, show: typeof inspect) {
      return show({ ...this }, options);
    },
  },
});

/** The target of every facade. It can be shared because no trap changes it. */
const emptyTarget: object = Object.create(facadePrototype);

/**
 * Calls back, or returns a promise whose rejection the app may ignore, as is common with `destroy()`. Without a callback, synchronous
 * errors are thrown.
 */
function respond(
  facade: Session,
  refuse: SessionScope['refuse'],
  work: () => Promise<void>,
  callback: SessionCallback | undefined,
): unknown {
  if (typeof callback !== 'function') {
    const done = orRefuse(refuse, work);
    done.catch((error: unknown) => assignError(error, refuse));
    return done;
  }
  new Promise<void>((resolve) => resolve(work())).then(
    () => nextTick(callback),
    (error: Error) => {
      assignError(error, refuse);
      nextTick(callback, error);
    },
  );
  return facade;
}

function createMethods(owner: FacadeOwner, { refuse }: SessionScope, facade: Session): ReadonlyMap<string, unknown> {
  const answering = (work: () => Promise<void>) => (callback?: SessionCallback) =>
    respond(facade, refuse, work, callback);
  return new Map<string, unknown>([
    ['regenerate', answering(() => owner.regenerate())],
    ['renew', answering(() => owner.renew())],
    ['destroy', answering(() => owner.destroy())],
    ['save', answering(() => owner.save())],
    ['reload', answering(() => owner.reload())],
    ['update', (change: (session: Partial<SessionData>) => unknown) => orRefuse(refuse, () => owner.update(change))],
    ['rollback', () => owner.rollback()],
    [
      'touch',
      () => {
        owner.touch();
        return facade;
      },
    ],
  ]);
}

/** Creates `req.session`: a proxy that records which attributes this request reads, writes, deletes or lists. */
export function createFacade(owner: FacadeOwner, scope: SessionScope): Session {
  return new SessionHandler(owner, scope).facade as Session;
}

/** The attributes alone, without the methods of a session. */
export function createAttributesFacade(owner: AttributeOwner, scope: SessionScope): Partial<SessionData> {
  return new AttributesHandler(owner, scope).facade;
}

/** @public The proxy calls its members. */
class AttributesHandler implements ProxyHandler<object> {
  readonly #owner: AttributeOwner;
  readonly #scope: SessionScope;
  readonly facade: object = new Proxy(emptyTarget, this);

  constructor(owner: AttributeOwner, scope: SessionScope) {
    this.#owner = owner;
    this.#scope = scope;
  }

  get(target: object, name: string | symbol): unknown {
    if (typeof name === 'symbol') return Reflect.get(target, name);
    if (reservedNames.has(name)) return this.reserved(target, name);
    const value = this.#owner.read(this.#scope, name);
    return value === undefined && name in Object.prototype ? Reflect.get(target, name) : value;
  }

  set(_target: object, name: string | symbol, value: unknown, receiver: unknown): boolean {
    // An object that inherits from the session gets a property of its own, as with any other prototype.
    if (receiver !== this.facade)
      return Reflect.defineProperty(receiver as object, name, {
        value,
        writable: true,
        enumerable: true,
        configurable: true,
      });
    this.#write(name, value);
    return true;
  }

  deleteProperty(_target: object, name: string | symbol): boolean {
    if (typeof name === 'symbol' || reservedNames.has(name)) return true;
    orRefuse(this.#scope.refuse, () => this.#owner.remove(this.#scope, name));
    return true;
  }

  has(target: object, name: string | symbol): boolean {
    if (typeof name === 'symbol') return Reflect.has(target, name);
    return reservedNames.has(name) || this.#owner.has(this.#scope, name) || Reflect.has(target, name);
  }

  ownKeys(): string[] {
    return this.#owner.list(this.#scope);
  }

  getOwnPropertyDescriptor(_target: object, name: string | symbol): PropertyDescriptor | undefined {
    if (typeof name === 'symbol' || reservedNames.has(name) || !this.#owner.has(this.#scope, name)) return undefined;
    const value = this.#owner.read(this.#scope, name);
    return { value, writable: true, enumerable: true, configurable: true };
  }

  defineProperty(_target: object, name: string | symbol, descriptor: PropertyDescriptor): boolean {
    if (descriptor.get !== undefined || descriptor.set !== undefined || descriptor.configurable === false) return false;
    this.#write(name, descriptor.value);
    return true;
  }

  setPrototypeOf(): boolean {
    return false;
  }

  preventExtensions(): boolean {
    return false;
  }

  /** The value of a reserved name. */
  protected reserved(target: object, name: string): unknown {
    return Reflect.get(target, name);
  }

  #write(name: string | symbol, value: unknown): void {
    try {
      if (typeof name === 'symbol')
        throw new LimpetError('LIMPET_NOT_COPYABLE', { path: String(name), what: 'a value named by a symbol' });
      const why = reservedNames.get(name);
      if (why !== undefined) throw new LimpetError('LIMPET_RESERVED_NAME', { name, why });
      this.#owner.write(this.#scope, name, value, assertCopyable(name, value));
    } catch (error) {
      assignError(error, this.#scope.refuse);
      throw error;
    }
  }
}

class SessionHandler extends AttributesHandler {
  readonly #session: FacadeOwner;
  readonly #shown: SessionScope;
  #methods: ReadonlyMap<string, unknown> | null = null;

  constructor(session: FacadeOwner, shown: SessionScope) {
    super(session, shown);
    this.#session = session;
    this.#shown = shown;
  }

  protected override reserved(target: object, name: string): unknown {
    if (name === 'id') return this.#session.idOf(this.#shown);
    if (name === 'cookie') return this.#session.cookie;
    this.#methods ??= createMethods(this.#session, this.#shown, this.facade as Session);
    return this.#methods.get(name) ?? super.reserved(target, name);
  }
}
