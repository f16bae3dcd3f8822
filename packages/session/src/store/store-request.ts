import type { IncomingMessage, ServerResponse } from 'node:http';
import { createsProvisional, type LimpetError, type SessionId } from '@limpet/core';
import { asJson } from '../codec/storable.ts';
import { type PendingVerdict, type SessionHandle, safe, unknown, unstorable, type Verdict } from '../engine/engine.ts';
import { refuseRequest } from '../middleware/refusal.ts';
import { lingerMs } from '../middleware/response.ts';
import { currentRuntime, joinGate, type Participant, randomRequestId } from '../runtime/runtime.ts';
import { type Base, baseOf, setBase } from './base.ts';
import { andThen, type Caller } from './call-order.ts';
import { hasLifetime } from './expiry.ts';
import type { SharedSession } from './shared-values.ts';
import type { OwnSession, StoreCommits, StoreContext, StoreWrite } from './store-commits.ts';
import type { StoreRules } from './store-rules.ts';

/** What a request needs of its store. */
export interface RequestStore {
  readonly rules: StoreRules;
  readonly commits: StoreCommits;
  readonly calls: { releaseHeldWrite(request: StoreRequest, response: Uint8Array | null): void };
  /** Stores the changes that the middleware would save too late or never. */
  saveUnsaved(request: StoreRequest): void;
}

/** A call whose change is not stored. `isTold`: the app has got the error. */
interface Failure {
  readonly id: SessionId | null;
  readonly verdict: Verdict;
  readonly isTold: boolean;
}

/** A response waits for the calls that callbacks make, and for theirs, up to this depth. An app may poll its store for ever. */
const callbackDepthMax = 8;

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
 * The calls that one request makes on one store. A commit point is a moment at which bytes of the response are about to leave the worker.
 * There the gate calls `reach`, which holds the bytes back until the calls are done, and refuses the response if one has failed.
 */
export class StoreRequest implements Participant, Caller {
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
  readonly context: StoreContext;

  // ——— Written by `StoreCalls`, which makes the request's calls finish in the order in which it has made them ———

  /** Resolves when the request's latest call has called back; null if no call is pending. */
  last: Promise<void> | null = null;
  /** The request's pending call on all sessions, such as `clear`, for which its later calls wait. */
  barrier: Promise<unknown> | null = null;

  // ——— Written by the store ———

  /** The object that has `session`: the request, or the framework's own. Null until the store's middleware runs. */
  owner: { readonly session?: unknown } | null = null;
  /** What the request has read last of its own session. */
  lastRead: Base | null = null;
  /** The write that the middleware has made in `res.end()`. It waits for the response, so that both are in one commit. */
  heldWrite: StoreWrite | null = null;
  /** The id of the request's own session, once the app has passed `store.set` another object for it than the middleware's. */
  overwrittenId: SessionId | null = null;
  /** These run before each commit point. */
  readonly beforeCommit: (() => void)[] = [];

  // ——— Its own state ———

  readonly #store: RequestStore;
  /** False under plain `node`, where no gate holds the response back. */
  readonly #isGated: boolean;
  /** The sessions that the middleware has opened or generated for this request. The current one is last. */
  readonly #own: OwnSession[] = [];
  readonly #shared: SharedSession[] = [];
  /** The sessions that this request has destroyed; null stands for all. */
  readonly #destroyed: (SessionId | null)[] = [];
  #failures: readonly Failure[] = [];
  #hasWritten = false;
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
  }

  // ——— Called by the store ———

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
    const { req, context } = this;
    if (this.#own.length === 0) this.#watchEnd();
    this.join(isGenerated ? null : id);
    const own: OwnSession = {
      id,
      sid,
      req,
      context,
      handle: null,
      readMark: null,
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
    if (at >= 0) for (const own of this.#own.splice(at + 1)) own.replaces = null;
  }

  hasGenerated(id: SessionId): boolean {
    return this.#own.some((own) => own.id === id && own.isGenerated);
  }

  /** Whether it may be a crawler's request. A user who gets a new id at a sign-in has come back with the old one. */
  get isFirstVisit(): boolean {
    return this.lastRead === null && createsProvisional(this.req.method);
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
  keepBase(): Base | undefined {
    const session = this.owner?.session as { sessionStoreId?: unknown; sessionId?: unknown } | null | undefined;
    const read = this.lastRead;
    const isOfRead = read !== null && (session?.sessionStoreId ?? session?.sessionId) === read.sid;
    if (isOfRead && baseOf(session) === undefined) setBase(session, read);
    return baseOf(session);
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

  get isSending(): boolean {
    return this.#phase === 'sending';
  }

  /** The store's middleware runs and has no session yet, so the next `get` is the middleware's. */
  get isAboutToOpen(): boolean {
    return this.owner !== null && this.current === null && !this.isSending;
  }

  /** The app has begun or ended its response, or the request is over. */
  get hasResponded(): boolean {
    return this.isSending || this.res.writableEnded || this.context.isOver === true;
  }

  /** Remembers a read if it is one of the request's own session. */
  noteRead(base: Base, mark: SessionHandle['mark']): void {
    const own = this.current;
    if (own?.id !== base.id || own.isGenerated) return;
    // The middleware's present object belongs to the read before this one.
    this.keepBase();
    this.lastRead = base;
    own.readMark = mark;
  }

  /** The latest read, if `session` is the middleware's object and was made from that read. */
  lastReadOf(session: unknown): Base | null {
    return this.lastRead === baseOf(session) && this.owner?.session === session ? this.lastRead : null;
  }

  /** `id` is null for all sessions. */
  destroyed(id: SessionId | null): void {
    this.#destroyed.push(id);
  }

  hasDestroyed(id: SessionId): boolean {
    return this.#destroyed.includes(id) || this.#destroyed.includes(null);
  }

  /** A `set` or `destroy` is stored, and takes the place of those on the same session that have failed. */
  stored(id: SessionId | null, hasChanged: boolean): void {
    this.#hasWritten ||= hasChanged;
    if (this.#failures.length > 0) this.#failures = this.#failures.filter((failure) => failure.id !== id);
  }

  failed(id: SessionId | null, verdict: Verdict, isTold: boolean, error: unknown = null): void {
    this.#failures = [...this.#failures, { id, verdict, isTold }];
    // Without a gate, nothing else keeps the response from acknowledging the change.
    if (!this.#isGated && this.#phase === 'ending' && error !== null) this.refuse(error as LimpetError);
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
    return this.heldWrite !== null || (this.#phase === 'ending' && this.current?.isUsed === true);
  }

  get hasOnlyRead(): boolean {
    const isQuiet = this.heldWrite === null && this.last === null && this.context.keyed === null;
    return isQuiet && this.beforeCommit.length + this.#shared.length === 0 && this.current?.logged === 'nothing';
  }

  /** At a commit point: stores what is still unsaved, waits for the pending calls, and says whether the response may leave. */
  reach(response: Uint8Array | null): PendingVerdict {
    for (const step of this.beforeCommit) step();
    for (const { stored } of this.#shared) for (const object of stored) if (object.request === this) object.save();
    // express-session could never again read a session that has no JSON.
    if (this.res.writableEnded || this.#jsonError() === null) this.#store.saveUnsaved(this);
    else this.failed(null, unstorable, false);
    // A response that may still be refused must not be stored.
    this.#store.calls.releaseHeldWrite(this, this.last === null && this.#failures.length === 0 ? response : null);
    if (this.last === null) return this.#conclude(response);
    return this.#whenDone().then(() => this.#conclude(response));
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
        this.#close();
        over?.();
      });
    };
    const isRunning = this.#own.length > 0 && !this.res.writableEnded;
    const timer = isRunning ? setTimeout(finish, lingerMs).unref() : undefined;
    if (isRunning) this.#finish = finish;
    else finish();
  }

  async #whenDone(): Promise<void> {
    for (let depth = 0; depth < callbackDepthMax && this.last !== null; depth += 1) await this.last;
  }

  /** The verdict, once no call is pending. The first one also logs the request, for a retry. */
  #conclude(response: Uint8Array | null): PendingVerdict {
    const refusal = this.#refusal();
    if (this.#phase === 'sending') return refusal ?? safe;
    this.#phase = 'sending';
    const own = this.current;
    const verdict = refusal ?? (own === null ? safe : this.#store.commits.logRequest(own, response));
    // An open session does not expire, so an event stream must not keep it open.
    if (this.res.writableEnded) return verdict;
    return andThen(verdict, (known) => {
      this.#close();
      return known;
    });
  }

  /** The app's own error page may leave, because it acknowledges nothing. */
  #refusal(): Verdict | null {
    if (this.#failures.length === 0) return null;
    const isFinal = ({ verdict }: Failure): boolean => verdict.kind === 'duplicate' || verdict.kind === 'unloaded';
    const final = this.#failures.find(isFinal);
    if (final === undefined && this.res.statusCode >= 400 && this.#failures.some(({ isTold }) => isTold)) return null;
    const { verdict } = final ?? (this.#failures[0] as Failure);
    // These tell the client that nothing was saved.
    return this.#hasWritten && (verdict.kind === 'unwritable' || verdict.kind === 'rejected') ? unknown : verdict;
  }

  #close(): void {
    for (const own of this.#own) {
      const { id, handle, isUsed, isGenerated, isClosed } = own;
      if (isClosed) continue;
      own.isClosed = true;
      const engine = this.#store.rules.engine();
      // In a memory store, a session without a lifetime would not need a `touch` to stay.
      const isIdle = !isUsed && !isGenerated && this.lastRead?.id === id && !hasLifetime(this.lastRead.cookie);
      if (isIdle && handle !== null && !handle.deleted) engine.touch(handle);
      engine.close(id, this.context.request);
    }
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
