import {
  type Commit,
  type CommitInput,
  createsProvisional,
  type IdempotencyDigests,
  LimpetError,
  type RequestId,
  type SessionId,
} from '@limpet/core';
import type { ResponseCookie } from '../cookie/session-cookie.ts';
import {
  type Engine,
  gone,
  isTooLarge,
  type PendingVerdict,
  rejectUnsafe,
  type SessionHandle,
  safe,
  unknown,
  unstorable,
  unwritable,
  type Verdict,
  warnFailed,
} from '../engine/engine.ts';
import { warnOnce } from '../engine/request-errors.ts';
import { isRefusedByApp, type WorkerRequestContext } from '../runtime/runtime.ts';
import { updateSession } from './draft.ts';
import {
  abortScope,
  assertChangeable,
  createFacade,
  type FacadeOwner,
  newScope,
  type ResponseHooks,
  type SessionIdUpdate,
  type SessionScope,
} from './facade.ts';
import { isReadable } from './hidden-attributes.ts';
import { type CollectedChanges, isEmpty, noChange, SharedAttributes } from './shared-attributes.ts';
import type { SessionData } from './types.ts';

/** The response to store, and the id that gets a tombstone. If that is the session's own id, the commit destroys it. */
type CommitExtras = Pick<Commit, 'response' | 'replaces'>;

/** What the next commit does with the stored session. */
type Fate =
  | { readonly kind: 'kept' }
  /** After `renew`: the session gets this id. */
  | { readonly kind: 'renewed'; readonly id: SessionId }
  /** After `regenerate`: the old session ends in the write that creates the new one. */
  | { readonly kind: 'replaced'; readonly old: SessionHandle }
  /** A session of another schema. The app sees none, and it stays whole until the app writes a new one or ends that. */
  | { readonly kind: 'unreadable'; readonly old: SessionHandle };

const kept: Fate = { kind: 'kept' };

/** Turns one request's use of `req.session` into commits (packages/session/README.md). */
export class RequestSession implements FacadeOwner {
  readonly #engine: Engine;
  readonly #request: RequestId;
  readonly #keyed: IdempotencyDigests | null;
  readonly #context: Pick<WorkerRequestContext, 'response'>;
  readonly #presented: SessionId | null;
  readonly #hooks: ResponseHooks;
  /** It may be a crawler's request. A user who gets a new id at a sign-in has come back with the old one. */
  readonly #isFirstVisit: boolean;
  /** Every id the engine counts this request as running on. */
  readonly #opened: SessionId[];
  #scope: SessionScope;
  #cookie: ResponseCookie | null = null;
  #fate: Fate = kept;
  /** The verdict of a tombstone that is committed already. Like `#isDestroyed` it is no fate, because another session may follow. */
  #destroying: PendingVerdict | null = null;
  #isDestroyed = false;
  /** What `announce` has decided for the response head. */
  #head: 'undecided' | 'no-session' | 'announced' = 'undecided';
  /** A commit point has passed, or the response had started before the session was attached. */
  #hasPassedCommitPoint: boolean;
  /** The request has committed at least once. */
  #isLogged = false;
  /** A commit has stored the request's Idempotency-Key. */
  #hasStoredKey = false;
  #isFinished = false;
  /** The combined verdicts of the commits that the app has asked for with `save`. */
  #saving: PendingVerdict = safe;
  #failure: Verdict | null = null;

  constructor(
    engine: Engine,
    context: Pick<WorkerRequestContext, 'request' | 'keyed' | 'response'>,
    presented: SessionId | null,
    handle: SessionHandle | null,
    hooks: ResponseHooks,
  ) {
    const { request, keyed } = context;
    this.#engine = engine;
    this.#context = context;
    this.#request = request;
    this.#keyed = keyed;
    this.#presented = presented;
    this.#hooks = hooks;
    this.#isFirstVisit = handle === null && createsProvisional(hooks.method);
    this.#hasPassedCommitPoint = hooks.isHeadSent();
    // The engine may count the request as running on the presented id even if `open` found no session.
    this.#opened = presented === null ? [] : [presented];
    const readable = handle !== null && isReadable(handle) ? handle : null;
    if (readable === null && handle !== null) this.#fate = { kind: 'unreadable', old: handle };
    this.#scope = newScope(request, keyed, hooks, readable === null ? presented : null);
    if (readable !== null) this.#enter(this.#scope, readable);
    hooks.show(createFacade(this, this.#scope));
  }

  handle(): SessionHandle | null {
    return this.#scope.handle;
  }

  /** The session could not be loaded. The app's response is replaced by an error, or by a retry on another node. */
  fail(verdict: Verdict): void {
    this.#failure = verdict;
  }

  // Attribute access, called by the facade.

  read(scope: SessionScope, name: string): unknown {
    return scope.live?.get(scope.accesses, name);
  }

  has(scope: SessionScope, name: string): boolean {
    return scope.live?.has(scope.accesses, name) ?? false;
  }

  list(scope: SessionScope): string[] {
    return scope.live?.list(scope.accesses) ?? [];
  }

  write(scope: SessionScope, name: string, value: unknown, mostBytes: number): void {
    if (this.#isTooLate(scope, name)) return;
    if (scope.handle === null && value === undefined) return;
    this.#liveFor(scope).set(scope.accesses, name, value, mostBytes);
  }

  remove(scope: SessionScope, name: string): void {
    if (scope.live === null || !scope.live.has(scope.accesses, name) || this.#isTooLate(scope, name)) return;
    scope.live.delete(scope.accesses, name);
  }

  /** The id of the current `req.session`. */
  get id(): SessionId {
    return this.idOf(this.#scope);
  }

  idOf(scope: SessionScope): SessionId {
    if (scope === this.#scope && this.#fate.kind === 'renewed') return this.#fate.id;
    if (scope.handle !== null) return scope.handle.id;
    scope.id ??= this.#engine.mint(scope.sibling);
    return scope.id;
  }

  get cookie(): ResponseCookie {
    this.#cookie ??= this.#hooks.makeCookie();
    return this.#cookie;
  }

  /** Null unless the cookie has been accessed and so may have changed. */
  get usedCookie(): ResponseCookie | null {
    return this.#cookie;
  }

  // The methods of `req.session`.

  regenerate(): Promise<void> {
    this.#assertHeadNotSent('regenerated');
    this.#leaveScope();
    this.#isDestroyed = false;
    this.#hooks.show(createFacade(this, this.#scope));
    return Promise.resolve();
  }

  renew(): Promise<void> {
    const { handle, isDraft } = this.#scope;
    if (handle === null || isDraft) return Promise.resolve();
    this.#assertHeadNotSent('renewed');
    if (handle.deleted) return Promise.reject(new LimpetError('LIMPET_SESSION_GONE', { attribute: 'id' }));
    if (this.#fate.kind !== 'renewed') this.#fate = { kind: 'renewed', id: this.#engine.mint(handle.id) };
    return Promise.resolve();
  }

  destroy(): Promise<void> {
    this.#assertHeadNotSent('destroyed');
    this.#leaveScope();
    const old = this.#takeReplaced();
    this.#isDestroyed = true;
    this.#hooks.show(undefined);
    if (old === null) return Promise.resolve();
    this.#destroying = this.#endOf(old, null);
    return rejectUnsafe(this.#destroying);
  }

  /** The app has unset `req.session`. The session ends in the commit that stores the response. */
  discard(): void {
    if (this.#scope.handle !== null || this.#fate.kind === 'unreadable') this.#leaveScope();
  }

  async save(): Promise<void> {
    const made = this.#failure ?? this.#commitChanges(null, false);
    if (made === null) return await rejectUnsafe(this.#safe());
    // The response may reach the gate first, if the app does not wait.
    this.#saving = combineVerdicts(this.#saving, made);
    await rejectUnsafe(made);
  }

  async reload(): Promise<void> {
    if (this.#scope.handle?.deleted) throw new LimpetError('LIMPET_SESSION_GONE', { attribute: '*' });
    this.rollback();
    // A WebSocket keeps its session for hours: it may start again from the committed values.
    if (this.#hasPassedCommitPoint) this.#scope.accesses.isAborted = false;
  }

  rollback(): readonly string[] {
    return this.#scope.live?.rollback(this.#scope.accesses) ?? [];
  }

  update<Result>(change: (session: Partial<SessionData>) => Result): Result {
    return updateSession(this, this.#scope, change);
  }

  touch(): void {
    const { handle, isDraft } = this.#scope;
    if (handle !== null && !isDraft && !handle.deleted) this.#engine.touch(handle);
  }

  // Called while the response is written.

  /**
   * Decides whether the response head sets or clears the id. With `isRenewing`, a change to the session also resends it. No new id can be
   * issued afterwards.
   */
  announce(isRolling: boolean, isRenewing = false): SessionIdUpdate {
    if (this.#head === 'undecided') this.#head = 'no-session';
    const { handle, live, isDraft, accesses } = this.#scope;
    if (handle === null || handle.deleted || (isDraft && live?.isEmpty())) {
      const hasEnded = this.#fate.kind === 'replaced' || this.#isDestroyed;
      return { kind: hasEnded ? 'clear' : 'keep' };
    }
    this.#head = 'announced';
    const id = this.idOf(this.#scope);
    const isRenewed = isRenewing && live?.hasUncommitted(accesses) === true;
    return id !== this.#presented || isRolling || isRenewed ? { kind: 'give', id } : { kind: 'keep' };
  }

  /** Throws for a value that cannot be serialized, while the app can still send an error page. */
  assertCommittable(): void {
    const { handle, live, accesses } = this.#scope;
    if (handle !== null && live !== null && !handle.deleted) live.assertCopyable(accesses);
  }

  /** A commit point. With `isHeadDropped` the app's head is not sent, so a new id that the client would never learn is not committed. */
  commit(response: Uint8Array | null, isHeadDropped = false): PendingVerdict {
    this.#hasPassedCommitPoint = true;
    try {
      const verdict = this.#commitOrRefuse(response, isHeadDropped);
      // `unwritable` tells the client that nothing was saved, which is untrue after an earlier commit.
      return verdict === unwritable && (this.#isLogged || this.#scope.accesses.isCarried) ? unknown : verdict;
    } catch (error) {
      return this.refuse(error);
    }
  }

  /** Handles a commit error that the app cannot catch: warns, and returns a verdict that fails the response. */
  refuse(error: unknown): Verdict {
    const { live, accesses } = this.#scope;
    warnFailed(this.#request, error);
    if (!isTooLarge(error)) return unknown;
    if (live !== null) {
      live.rollback(accesses);
      // No later commit of this request may contain what the rollback has left to others.
      accesses.seen.clear();
    }
    this.#failure = { kind: 'too-large' };
    return this.#failure;
  }

  #commitOrRefuse(response: Uint8Array | null, isHeadDropped: boolean): PendingVerdict {
    if (this.#failure !== null) return this.#failure;
    // An error page acknowledges nothing. Any other response leaves only if every change of its request is saved.
    if (isHeadDropped || this.#hooks.isErrorResponse?.()) return this.#commitUsed(response, isHeadDropped);
    if (this.#scope.accesses.some((use) => use.isDropped)) {
      this.#failure = unstorable;
      this.rollback();
      return unstorable;
    }
    const saving = this.#saving;
    if (!(saving instanceof Promise) && saving.kind !== 'safe') return saving;
    return combineVerdicts(saving, this.#commitUsed(response, false));
  }

  #commitUsed(response: Uint8Array | null, isHeadDropped: boolean): PendingVerdict {
    const { accesses } = this.#scope;
    const made = this.#commitChanges(response, isHeadDropped);
    const hasTouched = accesses.isFresh || accesses.some((use) => use.isReferenced);
    accesses.isFresh = false;
    if (made !== null) return this.#destroying === null ? made : combineVerdicts(this.#destroying, made);
    if (this.#destroying !== null) return this.#destroying;
    return hasTouched ? this.#safe() : safe;
  }

  delivered(): void {
    const { handle, isDraft } = this.#scope;
    if (handle !== null && !isDraft && this.#isLogged) this.#engine.delivered(handle, this.#request);
  }

  /** Commits remaining changes and closes the session. A new id is discarded if no head was written. */
  end(): void {
    if (this.#isFinished) return;
    this.commitRest();
    this.#isFinished = true;
    this.#scope.live?.leave(this.#scope.accesses);
    for (const id of this.#opened) this.#engine.close(id, this.#request);
  }

  /**
   * Called by `res.end()`. A stream may end without another write, so its last changes are committed here; if that fails, the end of the
   * response is withheld.
   * An unstarted response commits in the gate instead, together with its bytes. With two commits, a crash between them would keep the
   * change but lose the response.
   */
  commitLast(): void {
    if (this.#hasPassedCommitPoint) this.#failure ??= this.commitRest();
  }

  /** Commits remaining changes without waiting for the result. Returns a verdict only if the commit throws. */
  commitRest(): Verdict | null {
    if (this.#isFinished || this.#failure !== null) return null;
    try {
      const verdict = this.#commitChanges(null, true);
      // The response has ended, so a failure cannot be reported.
      if (verdict instanceof Promise) verdict.catch(() => {});
      return null;
    } catch (error) {
      return this.refuse(error);
    }
  }

  #enter(scope: SessionScope, handle: SessionHandle): void {
    scope.handle = handle;
    scope.live = SharedAttributes.of(handle);
    scope.live.join(scope.accesses);
    if (!this.#opened.includes(handle.id)) this.#opened.push(handle.id);
  }

  /** Replaces the scope with an empty one. A committed session is marked for a tombstone. */
  #leaveScope(): void {
    const former = this.#scope;
    former.isOver = true;
    former.live?.leave(former.accesses);
    if (former.handle !== null && !former.isDraft) this.#fate = { kind: 'replaced', old: former.handle };
    else if (this.#fate.kind === 'unreadable') this.#fate = { kind: 'replaced', old: this.#fate.old };
    this.#saving = safe;
    this.#scope = newScope(this.#request, this.#keyed, this.#hooks, former.handle?.id ?? former.sibling);
    this.#scope.former = former;
  }

  /** Returns the session that was to be replaced, which the caller ends instead. */
  #takeReplaced(): SessionHandle | null {
    const fate = this.#fate;
    if (fate.kind !== 'replaced') return null;
    this.#fate = kept;
    return fate.old;
  }

  #liveFor(scope: SessionScope): SharedAttributes {
    if ((scope.handle === null || scope.isDraft) && this.#hooks.isHeadSent() && this.#head !== 'announced')
      throw new LimpetError('LIMPET_HEAD_SENT', { action: 'created' });
    if (scope.handle === null) {
      this.#enter(scope, this.#engine.create(this.idOf(scope), this.#request));
      scope.isDraft = true;
    }
    return scope.live ?? SharedAttributes.of(scope.handle as SessionHandle);
  }

  #isTooLate(scope: SessionScope, name: string): boolean {
    assertChangeable(scope, name);
    if (this.#engine.sealer !== undefined) this.#assertHeadNotSent('changed'); // The head carries the session.
    if (!this.#isFinished) return false;
    const lost = `session attribute "${name}" was changed after the response had ended: the change is lost; change it before the response ends`;
    warnOnce('LIMPET_LATE_CHANGE', lost);
    return true;
  }

  #assertHeadNotSent(action: string): void {
    if (this.#hooks.isHeadSent()) throw new LimpetError('LIMPET_HEAD_SENT', { action });
  }

  #safe(): PendingVerdict {
    const { handle, isDraft } = this.#scope;
    return handle === null || isDraft ? safe : this.#engine.safe(handle, this.#request);
  }

  /** Commits the attributes that this request has used and that have changed. Returns null if there is nothing to commit. */
  #commitChanges(response: Uint8Array | null, isEnd: boolean): PendingVerdict | null {
    const { handle, live, isDraft, accesses } = this.#scope;
    if (accesses.isAborted) return unwritable;
    const isIdUnsent = isEnd && this.#head === 'undecided';
    if (handle === null || live === null) return isIdUnsent ? null : this.#deleteAlone(response);
    if (isDraft) return isIdUnsent ? null : this.#commitDraft(handle, live, response);
    if (handle.deleted) {
      const isRefused = accesses.hasWritten || live.hasUncommitted(accesses) || this.#fate.kind === 'renewed';
      return isRefused ? this.#onceSafe(handle, gone) : null;
    }
    if (this.#fate.kind === 'renewed' && !isIdUnsent) return this.#commitRenewal(handle, live, this.#fate.id, response);
    const collected = live.collect(accesses);
    if (isEmpty(collected.change) && !this.#needsLogEntry(response !== null, isEnd)) return null;
    return this.#send(handle, collected, { response, replaces: null }, () => live.markCommitted(collected));
  }

  /** Whether a commit without changes is still needed, to record the request's id or response for a retry. */
  #needsLogEntry(hasResponse: boolean, isEnd: boolean): boolean {
    const [{ accesses }, isLogged] = [this.#scope, this.#isLogged];
    // The key is committed before the first byte of the response, so that a repeated request does not run again.
    if (this.#keyed !== null && !isLogged && (isEnd || this.#hooks.isHeadSent()) && this.#needsKey()) return true;
    return (accesses.hasWritten || isLogged || accesses.isCarried) && (hasResponse || (isEnd && !isLogged));
  }

  /** Whether the key is stored even by a commit that changes nothing. */
  #needsKey(): boolean {
    return this.#hasStoredKey || this.#scope.accesses.isCarried || !isRefusedByApp(this.#context);
  }

  #commitDraft(handle: SessionHandle, live: SharedAttributes, response: Uint8Array | null): PendingVerdict | null {
    if (live.isEmpty() && this.#head !== 'announced') return this.#deleteAlone(response);
    const collected = live.collectAll(this.#scope.accesses);
    const replaces = 'old' in this.#fate ? this.#fate.old.id : null;
    return this.#send(handle, collected, { response, replaces }, () => {
      live.markCommitted(collected);
      this.#scope.isDraft = false;
      this.#fate = kept;
    });
  }

  /** The session was regenerated and left empty: the old session ends, and no new one begins. */
  #deleteAlone(response: Uint8Array | null): PendingVerdict | null {
    const old = this.#takeReplaced();
    if (old === null) return null;
    this.#isDestroyed = true;
    this.#destroying = this.#endOf(old, response);
    return this.#destroying;
  }

  /** Commits a tombstone. If another request already has, waits until that one is stored before the response reports the end. */
  #endOf(old: SessionHandle, response: Uint8Array | null): PendingVerdict {
    if (old.deleted) return this.#engine.safe(old, this.#request);
    return this.#send(old, noChange, { response, replaces: old.id });
  }

  #commitRenewal(
    handle: SessionHandle,
    live: SharedAttributes,
    id: SessionId,
    response: Uint8Array | null,
  ): PendingVerdict {
    const collected = live.collectAll(this.#scope.accesses);
    const next = this.#engine.create(id, this.#request);
    if (!this.#opened.includes(id)) this.#opened.push(id);
    return this.#send(next, collected, { response, replaces: handle.id }, () => {
      live.markCommitted(collected);
      live.leave(this.#scope.accesses);
      this.#enter(this.#scope, next);
      this.#scope.live?.inheritFrom(live);
      this.#fate = kept;
    });
  }

  #send(
    handle: SessionHandle,
    { change, carries }: CollectedChanges,
    { response, replaces }: CommitExtras,
    onMade?: () => void,
  ): PendingVerdict {
    const destroy = replaces === handle.id;
    const hasKey = this.#keyed !== null && (replaces !== null || !isEmpty(change) || this.#needsKey());
    const made: CommitInput = {
      change,
      carries,
      destroy,
      answer: response,
      bury: destroy ? null : replaces,
      keyed: hasKey ? this.#keyed : null,
      isProvisional: this.#isFirstVisit,
    };
    const verdict = this.#engine.commit(handle, this.#request, made);
    // A synchronous verdict other than `safe` means that the record is unchanged, and the changes are still uncommitted.
    const isRefused = !(verdict instanceof Promise) && verdict.kind !== 'safe';
    if (!isRefused) {
      this.#isLogged = true;
      this.#hasStoredKey ||= hasKey;
      this.#scope.accesses.recordCommit();
      onMade?.();
    }
    if (isRefused && verdict.kind === 'unwritable') {
      // Its changes and its id are in the log already: only the response is not kept for a retry.
      if (this.#isLogged && replaces === null && isEmpty(change) && handle.mark.version > 0) return safe;
      abortScope(this.#scope);
      return unwritable;
    }
    // The response reports that no session was created, so a later commit must fail even if there is room by then.
    if (isRefused && verdict.kind === 'full') this.#failure = verdict;
    return isRefused && verdict.kind !== 'unknown' && verdict.kind !== 'full'
      ? this.#onceSafe(handle, verdict)
      : verdict;
  }

  /** A refusal reveals another request's commit, so it waits until that commit is stored. */
  #onceSafe(handle: SessionHandle, refusal: Verdict): PendingVerdict {
    return combineVerdicts(this.#engine.safe(handle, this.#request), refusal);
  }
}

/** Safe when both are; otherwise the first that is not. */
function combineVerdicts(first: PendingVerdict, second: PendingVerdict): PendingVerdict {
  if (!(first instanceof Promise)) return first.kind === 'safe' ? second : first;
  return Promise.all([first, second]).then(([a, b]) => (a.kind === 'safe' ? b : a));
}
