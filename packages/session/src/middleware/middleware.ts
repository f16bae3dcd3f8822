import type { IncomingMessage, ServerResponse } from 'node:http';
import type { TLSSocket } from 'node:tls';
import {
  idleTimeoutAttribute,
  isEvictable,
  isForSharedCaches,
  isSafe,
  type LimpetError,
  outcomeHeader,
  type RequestId,
  readCookie,
  readIdleTimeout,
  type SessionId,
  unsigned,
} from '@limpet/core';
import type { SizeLimits } from '../codec/codec.ts';
import { type CookieOptions, prefixOf, ResponseCookie } from '../cookie/session-cookie.ts';
import {
  type Engine,
  type PendingVerdict,
  type Sealer,
  type SessionHandle,
  safe,
  unloadedBy,
  type Verdict,
} from '../engine/engine.ts';
import { assignError, inOneLine, refuseInRoom, warnOnce } from '../engine/request-errors.ts';
import type { ResponseHooks, SessionIdUpdate } from '../request/facade.ts';
import { declareSchema, isReadable, type WantedIdleTimeout } from '../request/hidden-attributes.ts';
import { RequestSession } from '../request/request-session.ts';
import type { Session } from '../request/types.ts';
import {
  cookieNameDefault,
  currentRuntime,
  joinGate,
  markLoading,
  type Participant,
  randomRequestId,
  standaloneEngine,
  type WorkerRequestContext,
} from '../runtime/runtime.ts';
import { checkOptions, type SessionOptions } from './options.ts';
import { refusalBy, refuseRequest } from './refusal.ts';
import { type HeadAddition, lingerMs, noAddition, onHead, ResponseEnd } from './response.ts';
import { indexBy } from './sessions.ts';

/** What a request may do with the header that carries the id for clients without a cookie jar. */
interface IdHeader {
  readonly name: string;
  /** The request has the header, so the response uses it to report the end of the session. */
  readonly isSent: boolean;
  /** Whether the response may carry a new id in the header. */
  readonly mayCarryId: boolean;
}

/**
 * Returns null if this request may not use the header. Cross-site requests need `crossSite`, whatever CORS allows. A
 * browser that has the cookie does not get the id in the header, where scripts could read it despite `HttpOnly`.
 */
function idHeaderFor(req: IncomingMessage, name: string, cookieName: string, crossSite: boolean): IdHeader | null {
  const { headers } = req;
  const isSent = headers[name.toLowerCase()] !== undefined;
  if (crossSite || !isCrossSite(headers)) {
    return { name, isSent, mayCarryId: isSent || readCookie(headers.cookie, cookieName).length === 0 };
  }
  const ignored = `a page of another site (${headers.origin ?? 'unnamed'}) sent a session id in ${name}, which is ignored`;
  if (isSent) warnOnce('LIMPET_CROSS_SITE', `${ignored}: session({ crossSite: true }) allows it`);
  return null;
}

/** Scripts cannot forge Sec-Fetch-Site. Over plain HTTP browsers send only Origin. */
function isCrossSite(headers: IncomingMessage['headers']): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site === 'cross-site';
  const { origin, host } = headers;
  return origin !== undefined && (!URL.canParse(origin) || new URL(origin).host !== host);
}

/**
 * The first valid id in the header, else in the cookies. A browser has several cookies of one name after their domain or path has changed,
 * so a live session is preferred to an ended one.
 */
export function findId(
  req: IncomingMessage,
  engine: Engine,
  cookieName: string,
  headerName: string | null,
): SessionId | null {
  const inHeader = headerName === null ? undefined : req.headers[headerName.toLowerCase()];
  const texts = [
    ...(typeof inHeader === 'string' ? [inHeader] : []),
    ...readCookie(req.headers.cookie, cookieName).map(unsigned),
  ];
  if (texts.length === 1) return engine.parse(texts[0] ?? '');
  const genuine = texts.filter((text) => engine.parse(text) !== null);
  const chosen = genuine.length > 1 ? (genuine.find((text) => isLiving(engine, text)) ?? genuine[0]) : genuine[0];
  // Parsed again, because the sealed engine's `open` returns the session that was parsed last.
  return chosen === undefined ? null : engine.parse(chosen);
}

/** A session that cannot be opened synchronously counts as live. */
function isLiving(engine: Engine, text: string): boolean {
  const [id, request] = [engine.parse(text), randomRequestId()];
  if (id === null) return false;
  const handle = engine.open(id, request);
  if (handle instanceof Promise) handle.catch(() => {}).finally(() => engine.close(id, request));
  else engine.close(id, request);
  return handle !== null;
}

/** Whether the client used TLS. X-Forwarded-Proto comes from the balancer, a trusted proxy or a program on this machine. */
function isSecure(req: IncomingMessage): boolean {
  if ((req.socket as Partial<TLSSocket> | undefined)?.encrypted) return true;
  const forwarded = req.headers['x-forwarded-proto'];
  return typeof forwarded === 'string' && forwarded.split(',')[0]?.trim().toLowerCase() === 'https';
}

/** A middleware for Connect, Express and compatible frameworks. */
export type SessionMiddleware = (req: IncomingMessage, res: ServerResponse, next: (error?: unknown) => void) => void;

/** The key of a request's session, which also makes a second `session()` harmless. A WeakMap would cost the garbage collector far more. */
const met = Symbol('limpet.session');
const begun = Symbol('limpet.begun');
type RequestWithSession = Omit<IncomingMessage, 'session'> & {
  [met]?: HttpSession;
  session?: Session | undefined;
};

/** Marks a request whose handler starts before its session is opened. */
export const markBegun = (req: IncomingMessage): void => void Reflect.set(req, begun, true);

/** Null until `session()` has run for the request. */
export const requestSessionOf = (req: IncomingMessage): RequestSession | null =>
  (req as RequestWithSession)[met]?.requestSession ?? null;

/**
 * Gives each request `req.session` and `req.sessionID`. Changes are committed when the response is sent. Under `limpet start` they are in
 * the store before its first byte; without a cluster (`node app.js`, a unit test) they stay in this process's memory. Throws
 * LIMPET_SESSION_OPTION for unknown or invalid options.
 */
export function session(options: SessionOptions = {}): SessionMiddleware {
  const runtime = currentRuntime();
  checkOptions(options, runtime);
  runtime?.noteSessions();
  if (options.index !== undefined) indexBy(options.index);
  declareSchema(options);
  return (req, res, next) => {
    if (met in req) next();
    else new HttpSession(req, res, options).open(next);
  };
}

/**
 * `req.sessionID`, generated on first access. All requests share one getter: a closure for each would put `req` into V8's dictionary mode
 * and slow down every property access in the framework.
 */
const sessionIdProperty: PropertyDescriptor & ThisType<IncomingMessage> = {
  configurable: true,
  enumerable: true,
  get() {
    return requestSessionOf(this)?.id;
  },
};

/** The session id, or the whole sealed session, that a response gives to its client. */
type ClientToken = { readonly kind: 'give'; readonly id: string } | { readonly kind: 'keep' | 'clear' };

/** Connects a request's session to `req`, to `res` and to the worker's gate. */
class HttpSession implements ResponseHooks, Participant {
  readonly cookieName: string;
  readonly sizeLimits: SizeLimits | undefined;
  /** Null until the session has been opened. */
  requestSession: RequestSession | null = null;
  readonly #req: IncomingMessage;
  readonly #res: ServerResponse;
  readonly #options: SessionOptions;
  readonly #engine: Engine;
  /** Null outside a worker's gate. The middleware then commits by itself. */
  readonly #context: WorkerRequestContext | null;
  readonly #request: RequestId;
  /** The id that the client sent. Its MAC is valid, but the session may not exist. */
  readonly #presented: SessionId | null;
  readonly #idHeader: IdHeader | null;
  #end: ResponseEnd | null = null;

  constructor(req: IncomingMessage, res: ServerResponse, options: SessionOptions) {
    const runtime = currentRuntime();
    const context = runtime?.contextOf(req) ?? null;
    const engine: Engine = runtime === null || context === null ? standaloneEngine() : runtime.engine;
    const cookieName = options.name ?? runtime?.cookieName ?? cookieNameDefault;
    const name = (options.header === undefined ? runtime?.headerName : options.header) ?? null;
    const idHeader = name === null ? null : idHeaderFor(req, name, cookieName, options.crossSite === true);
    this.cookieName = cookieName;
    this.sizeLimits = runtime?.sizeLimits;
    this.#req = req;
    this.#res = res;
    this.#options = options;
    this.#engine = engine;
    this.#context = context;
    this.#request = context?.request ?? randomRequestId();
    this.#idHeader = idHeader;
    (req as RequestWithSession)[met] = this;
    const isRouted = context !== null && engine.sealer === undefined && !isOfOtherCookie(req, context.session);
    const found = isRouted ? context.session : findId(req, engine, cookieName, idHeader?.name ?? null);
    // The balancer prefers a valid id in the header, so its choice is ignored if this request may not use the header.
    const isRefused = context !== null && idHeader === null && name !== null && name.toLowerCase() in req.headers;
    this.#presented = isRefused ? null : found;
  }

  /** Opens the session that the client has presented, and then calls the app. */
  open(next: (error?: unknown) => void): void {
    const [id, context] = [this.#presented, this.#context];
    if (context?.isInRoom && this.#engine.sealer === undefined) {
      this.#failInRoom(next);
      return;
    }
    const begin = (record: SessionHandle | null): void => {
      this.#attach(record).touch();
      next();
    };
    const opened = id === null ? null : this.#engine.open(id, this.#request, context?.waitLeftMs, isReadable);
    if (!(opened instanceof Promise)) {
      begin(opened);
      return;
    }
    const from = performance.now();
    if (context !== null) markLoading(context, opened);
    // If the connection has closed, the handler is skipped, unless it has already started.
    const isWanted = (): boolean => {
      if (context !== null) context.waitLeftMs -= performance.now() - from;
      if (context?.isOver !== true || this.#res.writableEnded !== false || begun in this.#req) return true;
      if (id !== null) this.#engine.close(id, this.#request);
      return false;
    };
    opened.then(
      (record) => isWanted() && begin(record),
      (error: unknown) => {
        if (!isWanted()) return;
        this.#attach(null).fail(unloadedBy(error, begun in this.#req && !isSafe(this.#req.method ?? '')));
        assignError(error, this.refuse);
        next(inOneLine(error));
      },
    );
  }

  /** A new session in its place would sign the user out. */
  #failInRoom(next: (error?: unknown) => void): void {
    const error = refuseInRoom();
    this.#attach(null).fail(refusalBy(error));
    assignError(error, this.refuse);
    next(inOneLine(error));
  }

  #attach(record: SessionHandle | null): RequestSession {
    const [req, res, context] = [this.#req, this.#res, this.#context];
    const ids = context ?? { request: this.#request, keyed: null };
    const session = new RequestSession(this.#engine, ids, this.#presented, record, this);
    this.requestSession = session;
    Object.defineProperty(req, 'sessionID', sessionIdProperty);
    this.#end = new ResponseEnd(res, session, this);
    onHead(res, (status, cacheControl) => this.#onHead(session, status, cacheControl));
    if (context === null) {
      // For an upgrade, engine.io passes a stub response without events.
      const connection = typeof res.once === 'function' ? res : req.socket;
      if (connection.closed) this.end();
      else connection.once('close', () => this.end());
    } else {
      joinGate(context, this, this.#presented);
      if (context.isOver) this.#endLate();
    }
    return session;
  }

  /** Ends the use of a session that was opened after the response or the connection had ended, which the worker does not report again. */
  #endLate(): void {
    const [{ headers, socket }, { writableEnded }] = [this.#req, this.#res];
    // An upgraded socket has no response and keeps its session until it closes. Any other connection belongs to the balancer and serves many
    // clients.
    if (writableEnded === undefined && headers.upgrade !== undefined && !socket.destroyed)
      socket.once('close', () => this.end());
    // The handler may still change the session for a while, as after a disconnect.
    else if (writableEnded) setTimeout(() => this.end(), lingerMs).unref();
    else this.end();
  }

  // ——— ResponseHooks ———

  readonly refuse = (error: LimpetError): void => {
    const commit = () => this.requestSession?.commit(null, true) ?? safe;
    refuseRequest({ req: this.#req, res: this.#res, context: this.#context, commit }, error);
  };

  get method(): string | undefined {
    return this.#req.method;
  }

  isHeadSent(): boolean {
    return this.#res.headersSent;
  }

  isErrorResponse(): boolean {
    return this.#res.statusCode >= 400;
  }

  makeCookie(): ResponseCookie {
    const secure = this.#options.cookie?.secure ?? 'auto';
    return new ResponseCookie({ ...this.#cookieOptions(), secure }, prefixOf(this.cookieName), this.refuse);
  }

  show(shown: Session | undefined): void {
    (this.#req as RequestWithSession).session = shown;
  }

  wantedLife(): WantedIdleTimeout {
    const used = this.requestSession?.usedCookie;
    if (used && ResponseCookie.hasNewLife(used)) return { ms: used.originalMaxAge, isOwn: true };
    return { ms: this.#options.cookie?.maxAge ?? null, isOwn: false };
  }

  // ——— Participant ———

  reach(response: Uint8Array | null): PendingVerdict {
    return this.requestSession?.commit(response) ?? safe;
  }

  delivered(): void {
    this.requestSession?.delivered();
  }

  held(): SessionHandle | null {
    return this.requestSession?.handle() ?? null;
  }

  end(over?: () => void): void {
    this.#end?.closed(over);
  }

  // ——— The response head ———

  /** Applies the option `unset` if the app has removed `req.session`. */
  beforeCommit(): void {
    if ((this.#req as RequestWithSession).session) return;
    if (this.#options.unset === 'destroy') this.requestSession?.discard();
    else this.requestSession?.rollback();
  }

  #onHead(session: RequestSession, status: number, cacheControl: () => string): HeadAddition {
    try {
      this.beforeCommit();
      session.assertCommittable();
      const head = this.#describeHead(session, cacheControl);
      if (this.#context !== null) return head;
      // Without a gate, the commit happens here. The verdicts of the memory engine are synchronous.
      const { kind } = session.commit(null) as Verdict;
      if (kind === 'too-large') return { setCookie: null, headers: [[outcomeHeader, kind]], status: 500 };
      return kind === 'gone' && status < 400
        ? { setCookie: null, headers: [[outcomeHeader, kind]], status: 409 }
        : head;
    } catch (error) {
      assignError(error, this.refuse);
      throw error;
    }
  }

  /** What the head gets for the session: its cookie, and its id header, which is empty when the session has ended. */
  #describeHead(session: RequestSession, cacheControl: () => string): HeadAddition {
    const [req, idHeader, { cookieName }, used] = [this.#req, this.#idHeader, this, session.usedCookie];
    const isRolling = this.#options.rolling === true;
    const isRenewing = this.#cookieOptions().maxAge !== undefined;
    // Refreshing the cookie can wait for a response that is not meant for shared caches.
    const mayRepeat = (isRolling || isRenewing) && !isForSharedCaches(cacheControl());
    const isChanged = used !== null && ResponseCookie.isChanged(used);
    const update = session.announce(isChanged || (mayRepeat && isRolling), mayRepeat && isRenewing);
    const { sealer } = this.#engine;
    const token = sealer === undefined ? update : this.#seal(session, sealer, update);
    if (token.kind === 'keep') return noAddition;
    if (token.kind === 'give') {
      const setCookie = ResponseCookie.give(session.cookie, cookieName, token.id, isSecure(req));
      return { setCookie, headers: idHeader?.mayCarryId ? [[idHeader.name, token.id]] : [], status: null };
    }
    const hasCookie = readCookie(req.headers.cookie, cookieName).length > 0;
    const setCookie = hasCookie ? ResponseCookie.clear(session.cookie, cookieName, isSecure(req)) : null;
    return { setCookie, headers: idHeader?.isSent ? [[idHeader.name, '']] : [], status: null };
  }

  /** With sealed cookies the session has to be in this head, so it is committed and sealed now. */
  #seal(session: RequestSession, sealer: Sealer, update: SessionIdUpdate): ClientToken {
    const verdict = session.commit(null);
    const record = session.handle();
    const isLeft = record === null || record.deleted || record.mark.version === 0;
    if (isLeft || verdict instanceof Promise || verdict.kind !== 'safe')
      return update.kind === 'clear' ? update : { kind: 'keep' };
    try {
      const text = sealer.seal(record, this.#request, update.kind === 'give');
      return text === null ? { kind: 'keep' } : { kind: 'give', id: text };
    } catch (error) {
      session.refuse(error);
      return { kind: 'keep' };
    }
  }

  /** The app's cookie options, with the `maxAge` that is stored in the session, if any. */
  #cookieOptions(): CookieOptions {
    const cookie = this.#options.cookie ?? {};
    const stored = this.held()?.attributes.get(idleTimeoutAttribute);
    if (stored === undefined || isEvictable(stored)) return cookie;
    const { maxAge: _, ...others } = cookie;
    const maxAge = readIdleTimeout(stored);
    return maxAge === null ? others : { ...others, maxAge };
  }
}

/** The balancer also routes by the signed cookies of other middleware. Under any name, such a cookie could plant a session here. */
const isOfOtherCookie = ({ headers }: IncomingMessage, routed: SessionId | null): boolean =>
  routed !== null && headers.cookie?.includes('.') === true && headers.cookie.includes(`${routed}.`);

/** The middleware as a promise. It never resolves if the client disconnects meanwhile, so that the handler does not run. */
export const enterSession = (enter: SessionMiddleware, req: IncomingMessage, res: ServerResponse): Promise<void> =>
  new Promise((resolve, reject) => {
    enter(req, res, (error) => (error === undefined || error === null ? resolve() : reject(error)));
  });
