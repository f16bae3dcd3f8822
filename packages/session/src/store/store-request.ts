import type { IncomingMessage, ServerResponse } from 'node:http';
import { createsProvisional, type LimpetError, type SessionId } from '@limpet/core';
import { asJson } from '../codec/storable.ts';
import { type PendingVerdict, type SessionHandle, safe, unstorable } from '../engine/engine.ts';
import { refuseRequest } from '../middleware/refusal.ts';
import { lingerMs } from '../middleware/response.ts';
import { currentRuntime, joinGate, type Participant, randomRequestId } from '../runtime/runtime.ts';
import { type Base, baseOf, setBase } from './base.ts';
import { andThen } from './pending.ts';
import type { SharedSession } from './shared-values.ts';
import { type CalledStore, StoreCalls } from './store-calls.ts';
import type { OwnSession, StoreContext } from './store-commits.ts';

/** What a request needs of its store. */
export interface RequestStore extends CalledStore {
  /** Stores the changes that the middleware would save too late or never. */
  saveUnsaved(request: StoreRequest): void;
}

/** Whether the request's calls on the store count as its own. Each value can only give way to a later one. */
type Membership =
  /** It has made no call yet, so the gate does not know of this store. */
  | 'free'
  /** The gate waits for its calls. */
  | 'joined'
  /** Its handler is done. Later calls count as made outside any request. */
  | 'over';

/** How far the response has come. It is independent of `Membership`: a handler may go on calling the store after it has responded. */
type ResponsePhase =
  /** The handler runs, and nothing has been sent. */
  | 'running'
  /** Inside `res.end()`, where the middleware saves the session. The phase returns to `running` unless the response leaves in that call. */
  | 'ending'
  /** The first commit point has passed, so the head may be on its way. */
  | 'sending';

/**
 * One request, as one store and the gate see it. A commit point is a moment at which bytes of the response are about to leave the worker.
 * There the gate calls `reach`, which holds the bytes back until the request's `calls` are done, and refuses the response if one has failed.
 */
export class StoreRequest implements Participant {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  readonly context: StoreContext;
  readonly calls: StoreCalls;
  readonly #store: RequestStore;
  /** False under plain `node`, where no gate holds the response back. */
  readonly #isGated: boolean;
  /** The sessions that the middleware has opened or generated for this request. The current one is last. */
  readonly #own: OwnSession[] = [];
  readonly #shared: SharedSession[] = [];
  /** The sessions that this request has destroyed; null stands for all. */
  readonly #destroyed: (SessionId | null)[] = [];
  readonly #beforeCommit: (() => void)[] = [];
  /** The object that has `session`: the request, or the framework's own. Null until the store's middleware runs. */
  #owner: { readonly session?: unknown } | null = null;
  #lastRead: Base | null = null;
  #overwrittenId: SessionId | null = null;
  #membership: Membership = 'free';
  #phase: ResponsePhase = 'running';
  /** Set while the client has gone and the handler is still running. */
  #finish: (() => void) | null = null;

  constructor(store: RequestStore, req: IncomingMessage, res: ServerResponse) {
    const context = currentRuntime()?.contextOf(req) ?? null;
    this.#store = store;
    this.req = req;
    this.res = res;
    this.#isGated = context !== null;
    this.context = context ?? { request: randomRequestId(), keyed: null };
    this.calls = new StoreCalls(store, this);
  }

  /** The store's middleware runs. */
  enter(owner: object): void {
    this.#owner ??= owner;
  }

  /** The middleware's session object. */
  get session(): unknown {
    return this.#owner?.session;
  }

  /** What the request has read last of its own session. */
  get lastRead(): Base | null {
    return this.#lastRead;
  }

  /** `step` runs before each commit point. */
  beforeCommit(step: () => void): void {
    this.#beforeCommit.push(step);
  }

  /** Makes the gate wait for this request's calls. `id`: the session that the client has presented. */
  join(id: SessionId | null): void {
    if (this.#membership !== 'free') return;
    this.#membership = 'joined';
    if (this.#isGated) joinGate(this.context, this, id);
    else this.res.once('close', () => this.end());
  }

  get isOver(): boolean {
    return this.#membership === 'free' ? (this.context.isOver ?? this.res.writableEnded) : this.#membership === 'over';
  }

  get current(): OwnSession | null {
    return this.#own.at(-1) ?? null;
  }

  /** Null for any other session, and for all once the head is sent: no retry can follow then. */
  ownOf(id: SessionId): OwnSession | null {
    if (this.#phase !== 'sending') for (const own of this.#own) if (own.id === id) return own;
    return null;
  }

  /** The middleware opens or generates the request's session. Call it after the middleware has wrapped `res.end`. */
  begin(id: SessionId, sid: string, isGenerated: boolean): OwnSession {
    if (this.#own.length === 0) this.#watchEnd();
    this.join(isGenerated ? null : id);
    const own: OwnSession = {
      id,
      sid,
      req: this.req,
      context: this.context,
      handle: null,
      isGenerated,
      logged: 'nothing',
      hasStoredKey: false,
      isUsed: false,
      hasEnded: false,
      isClosed: false,
      replaces: null,
    };
    this.#own.push(own);
    return own;
  }

  /**
   * Makes the session `id` the current one again. At a sign-in, @fastify/session from 11.2 on asks for a new id, but uses it only as a label
   * inside the session, and goes on saving under `id`. The ids that it has asked for since then thus name no session, and replace none.
   */
  returnTo(id: SessionId): void {
    const at = this.#own.findIndex((own) => own.id === id);
    if (at >= 0) for (const own of this.#own.splice(at + 1)) this.#store.commits.discard(own);
  }

  hasGenerated(id: SessionId): boolean {
    return this.#own.some((own) => own.id === id && own.isGenerated);
  }

  /** Whether it may be a crawler's request. A user who gets a new id at a sign-in has come back with the old one. */
  get isFirstVisit(): boolean {
    return this.#lastRead === null && createsProvisional(this.req.method);
  }

  /** Whether the request has generated this id, and nothing is stored under it yet. */
  isUnsaved(id: SessionId): boolean {
    const own = this.current;
    return own?.id === id && own.isGenerated && own.logged === 'nothing';
  }

  /**
   * Returns the base of the middleware's session object. Limpet does not see @fastify/session make that object in a reload, so it gets the
   * latest read as its base, before another read follows. The id tells it from the session of another store.
   */
  #keepBase(): Base | undefined {
    const session = this.session as { sessionStoreId?: unknown; sessionId?: unknown } | null | undefined;
    const read = this.#lastRead;
    const isOfRead = read !== null && (session?.sessionStoreId ?? session?.sessionId) === read.sid;
    if (isOfRead && baseOf(session) === undefined) setBase(session, read);
    return baseOf(session);
  }

  /** If the app passes the request's own session in another object than the middleware's, that object overwrites the stored cookie. */
  noteWrite(call: 'set' | 'touch', id: SessionId, session: unknown): void {
    const base = this.current?.id === id && this.session !== session ? this.#keepBase() : undefined;
    if (base === undefined) return;
    // The middleware's next write has to store its cookie again.
    base.cookie = null;
    if (call === 'set') this.#overwrittenId = id;
  }

  /** Whether the app has passed `store.set` another object for this session than the middleware's. */
  hasOverwritten(id: SessionId): boolean {
    return this.#overwrittenId === id;
  }

  /** False for what a deep copy of a session has made of its request. */
  static isGenuine(request: StoreRequest): boolean {
    return #shared in request;
  }

  share(session: SharedSession): void {
    if (!session.running.has(this)) this.#shared.push(session);
    session.running.add(this);
  }

  /** Whether the whole response is about to pass through the gate. */
  get isHeldBack(): boolean {
    return this.#isGated && this.#phase === 'ending' && !this.res.headersSent;
  }

  /** The response is about to leave, and no gate holds it back. */
  get isEndingUngated(): boolean {
    return !this.#isGated && this.#phase === 'ending';
  }

  get isSending(): boolean {
    return this.#phase === 'sending';
  }

  /** The store's middleware runs and has no session yet, so the next `get` is the middleware's. */
  get isAboutToOpen(): boolean {
    return this.#owner !== null && this.current === null && !this.isSending;
  }

  /** The app has begun or ended its response, or the request is over. */
  get hasResponded(): boolean {
    return this.isSending || this.res.writableEnded || this.context.isOver === true;
  }

  /** Remembers a read if it is one of the request's own session. */
  noteRead(base: Base): void {
    const own = this.current;
    if (own?.id !== base.id || own.isGenerated) return;
    // The middleware's present object belongs to the read before this one.
    this.#keepBase();
    this.#lastRead = base;
  }

  /** `id` is null for all sessions. */
  destroyed(id: SessionId | null): void {
    this.#destroyed.push(id);
  }

  hasDestroyed(id: SessionId): boolean {
    return this.#destroyed.includes(id) || this.#destroyed.includes(null);
  }

  /** Responds after a session error that the app has not caught. */
  refuse(error: LimpetError): void {
    refuseRequest({ req: this.req, res: this.res, context: this.context, commit: () => safe }, error);
  }

  // ——— Participant ———

  get cookieName(): string | undefined {
    return this.#store.rules.privateCookie(this.res);
  }

  get endedSid(): string | undefined {
    const own = this.current;
    const hasEnded = own !== null && !own.isGenerated && (own.hasEnded || own.handle?.deleted === true);
    return hasEnded && !this.hasDestroyed(own.id) ? own.sid : undefined;
  }

  /** True once the middleware has called `set` or `touch` in `res.end()`. A memory store, too, would hold the response for a turn. */
  get mayCommitLater(): boolean {
    return this.calls.isHolding || (this.#phase === 'ending' && this.current?.isUsed === true);
  }

  get hasOnlyRead(): boolean {
    const isQuiet = this.calls.isDone && this.context.keyed === null;
    return isQuiet && this.#beforeCommit.length + this.#shared.length === 0 && this.current?.logged === 'nothing';
  }

  /** At a commit point: stores what is still unsaved, waits for the pending calls, and says whether the response may leave. */
  reach(response: Uint8Array | null): PendingVerdict {
    for (const step of this.#beforeCommit) step();
    for (const { stored } of this.#shared) for (const object of stored) if (object.request === this) object.save();
    // express-session could never again read a session that has no JSON.
    if (this.res.writableEnded || this.#jsonError() === null) this.#store.saveUnsaved(this);
    else this.calls.failed(null, unstorable, false);
    const pending = this.calls.flush(response);
    return pending === null ? this.#conclude(response) : pending.then(() => this.#conclude(response));
  }

  delivered(): void {
    const own = this.current;
    if (own?.logged === 'response' && own.handle !== null)
      this.#store.rules.engine().delivered(own.handle, this.context.request);
  }

  held(): SessionHandle | null {
    return this.current?.handle ?? null;
  }

  /** A handler that still runs keeps its session until it ends the response, `lingerMs` at most. */
  end(over?: () => void): void {
    const finish = (): void => {
      clearTimeout(timer);
      this.#finish = null;
      const verdict = this.#phase === 'sending' ? safe : this.reach(null);
      this.#membership = 'over';
      for (const session of this.#shared) {
        session.running.delete(this);
        session.stored = session.stored.filter(({ request }) => request !== this);
      }
      void andThen(verdict, () => {
        this.#store.commits.close(this.#own, this.#lastRead);
        over?.();
      });
    };
    const isRunning = this.#own.length > 0 && !this.res.writableEnded;
    const timer = isRunning ? setTimeout(finish, lingerMs).unref() : undefined;
    if (isRunning) this.#finish = finish;
    else finish();
  }

  /** The verdict, once no call is pending. The first one also logs the request, for a retry. */
  #conclude(response: Uint8Array | null): PendingVerdict {
    const refusal = this.calls.refusal(this.res);
    if (this.#phase === 'sending') return refusal ?? safe;
    this.#phase = 'sending';
    const own = this.current;
    const verdict = refusal ?? (own === null ? safe : this.#store.commits.logRequest(own, response));
    // An open session does not expire, so an event stream must not keep it open.
    if (this.res.writableEnded) return verdict;
    return andThen(verdict, (known) => {
      this.#store.commits.close(this.#own, this.#lastRead);
      return known;
    });
  }

  #watchEnd(): void {
    const { end } = this.res;
    const self = this;
    function endWatched(this: ServerResponse, ...args: unknown[]): unknown {
      const before = self.#phase;
      if (before === 'running') self.#phase = 'ending';
      try {
        return Reflect.apply(end, this, args);
      } catch (error) {
        // express-session throws here if the session has no JSON, and ignores every later `end`: the client would wait for ever.
        const cause = self.#jsonError();
        if (cause === null) throw error;
        self.refuse(cause);
        return this;
      } finally {
        if (self.#phase === 'ending') self.#phase = before;
        self.#finish?.();
      }
    }
    this.res.end = endWatched as ServerResponse['end'];
  }

  #jsonError(): LimpetError | null {
    try {
      const session = this.#own.length === 0 ? null : Reflect.get(this.req, 'session');
      for (const [name, value] of Object.entries(session ?? {})) asJson(name, value);
      return null;
    } catch (error) {
      return error as LimpetError;
    }
  }
}
