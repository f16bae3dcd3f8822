import { type IdempotencyDigests, LimpetError, type RequestId, type SessionId } from '@limpet/core';
import type { ResponseCookie } from '../cookie/session-cookie.ts';
import {
  type CommitInput,
  type Engine,
  gone,
  type SessionHandle,
  safe,
  unknown,
  unwritable,
  type Verdict,
} from '../engine/engine.ts';
import { combineVerdicts, isTooLarge, type PendingVerdict, rejectUnsafe, warnFailed } from '../engine/verdict.ts';
import type { Participant, WorkerRequestContext } from '../runtime/context.ts';
import { updateSession } from './draft.ts';
import { createFacade, type FacadeOwner } from './facade.ts';
import { warnLateChange } from './late-change.ts';
import { needsLogEntry } from './needs-log-entry.ts';
import type { ResponseHooks, SessionIdUpdate } from './response-hooks.ts';
import { abortScope, assertChangeable, newScope, type SessionScope } from './session-scope.ts';
import { type CollectedChanges, isEmpty, noChange, SharedAttributes } from './shared-attributes.ts';
import type { SessionData } from './types.ts';

/** The answer that a commit keeps, and the id that ends with it: that of the session itself makes a tombstone. */
type CommitExtras = Pick<CommitInput, 'answer' | 'bury'>;

/** The session layer's part in one request: turns what the app does with `req.session` into commits (P16). */
export class RequestSession implements Omit<Participant, 'end'>, FacadeOwner {
  readonly #engine: Engine;
  readonly #request: RequestId;
  readonly #keyed: IdempotencyDigests | null;
  readonly #presented: SessionId | null;
  readonly #hooks: ResponseHooks;
  /** Every id the engine counts this request as running on. */
  readonly #opened: SessionId[];
  #scope: SessionScope;
  #cookie: ResponseCookie | null = null;
  /** `regenerate` has been called: this session ends in the write that makes the new one. */
  #bury: SessionHandle | null = null;
  /** `renew` has been called: the id under which the session goes on. */
  #renewing: SessionId | null = null;
  #destroying: PendingVerdict | null = null;
  #isDestroyed = false;
  #isHeadDecided = false;
  #isAnnounced = false;
  /** A commit point has been passed, or bytes of the answer were out before there was a session. */
  #hasReached: boolean;
  /** The log knows this request as committed. */
  #isLogged = false;
  #isFinished = false;
  #failure: Verdict | null = null;

  constructor(
    engine: Engine,
    { request, keyed }: Pick<WorkerRequestContext, 'request' | 'keyed'>,
    presented: SessionId | null,
    held: SessionHandle | null,
    hooks: ResponseHooks,
  ) {
    this.#engine = engine;
    this.#request = request;
    this.#keyed = keyed;
    this.#presented = presented;
    this.#hooks = hooks;
    this.#hasReached = hooks.isHeadSent();
    // What `open` was asked for counts as running here whether or not it led to a session.
    this.#opened = presented === null ? [] : [presented];
    this.#scope = newScope(request, keyed, hooks, held === null ? presented : null);
    if (held !== null) this.#enter(this.#scope, held);
    hooks.show(createFacade(this, this.#scope));
  }

  held(): SessionHandle | null {
    return this.#scope.held;
  }

  /** The session could not be loaded: whatever the app answers, the client learns that, or the node it has moved to serves it. */
  fail(verdict: Verdict): void {
    this.#failure = verdict;
  }

  // What the app does with the attributes, by way of the facade.

  read(scope: SessionScope, name: string): unknown {
    return scope.live?.get(scope.touches, name);
  }

  has(scope: SessionScope, name: string): boolean {
    return scope.live?.has(scope.touches, name) ?? false;
  }

  list(scope: SessionScope): string[] {
    return scope.live?.list(scope.touches) ?? [];
  }

  write(scope: SessionScope, name: string, value: unknown, mostBytes: number): void {
    if (this.#isTooLate(scope, name)) return;
    if (scope.held === null && value === undefined) return;
    this.#liveFor(scope).set(scope.touches, name, value, mostBytes);
  }

  remove(scope: SessionScope, name: string): void {
    if (scope.live === null || !scope.live.has(scope.touches, name) || this.#isTooLate(scope, name)) return;
    scope.live.delete(scope.touches, name);
  }

  /** The id of what `req.session` is now. */
  get id(): SessionId {
    return this.#renewing ?? this.idOf(this.#scope);
  }

  idOf(scope: SessionScope): SessionId {
    if (scope === this.#scope && this.#renewing !== null) return this.#renewing;
    if (scope.held !== null) return scope.held.id;
    scope.id ??= this.#engine.mint(scope.sibling);
    return scope.id;
  }

  get cookie(): ResponseCookie {
    this.#cookie ??= this.#hooks.makeCookie();
    return this.#cookie;
  }

  /** The cookie if the app has looked at it, so that it may have changed it. */
  get usedCookie(): ResponseCookie | null {
    return this.#cookie;
  }

  // What the app does with the session as a whole.

  regenerate(): Promise<void> {
    this.#assertHeadNotSent('regenerated');
    this.#leavePart();
    this.#isDestroyed = false;
    this.#hooks.show(createFacade(this, this.#scope));
    return Promise.resolve();
  }

  renew(): Promise<void> {
    const { held, isDraft } = this.#scope;
    if (held === null || isDraft) return Promise.resolve();
    this.#assertHeadNotSent('renewed');
    if (held.deleted) return Promise.reject(new LimpetError('LIMPET_SESSION_GONE', { attribute: 'id' }));
    this.#renewing ??= this.#engine.mint(held.id);
    return Promise.resolve();
  }

  destroy(): Promise<void> {
    this.#assertHeadNotSent('destroyed');
    this.#leavePart();
    const old = this.#bury;
    this.#bury = null;
    this.#isDestroyed = true;
    this.#hooks.show(undefined);
    if (old === null) return Promise.resolve();
    this.#destroying = this.#endOf(old, null);
    return rejectUnsafe(this.#destroying);
  }

  /** `req.session` was taken away by the app: ends the session in the write that has the answer. */
  discard(): void {
    if (this.#scope.held !== null) this.#leavePart();
  }

  async save(): Promise<void> {
    await rejectUnsafe(this.#failure ?? this.#commit(null, false) ?? this.#safe());
  }

  async reload(): Promise<void> {
    if (this.#scope.held?.deleted) throw new LimpetError('LIMPET_SESSION_GONE', { attribute: '*' });
    this.rollback();
    // A WebSocket keeps its session for hours: it may start again from the committed values.
    if (this.#hasReached) this.#scope.touches.isAborted = false;
  }

  rollback(): readonly string[] {
    return this.#scope.live?.restore(this.#scope.touches) ?? [];
  }

  update<Result>(change: (session: Partial<SessionData>) => Result): Result {
    return updateSession(this, this.#scope, change);
  }

  touch(): void {
    const { held, isDraft } = this.#scope;
    if (held !== null && !isDraft && !held.deleted) this.#engine.touch(held);
  }

  // What the response does.

  /** Decides what the head about to be written tells the client, `isRenewing`: also when the session has changed. From here on no new id can be given. */
  announce(isRolling: boolean, isRenewing = false): SessionIdUpdate {
    this.#isHeadDecided = true;
    const { held, live, isDraft, touches } = this.#scope;
    if (held === null || held.deleted || (isDraft && live?.isEmpty())) {
      const hasEnded = this.#bury !== null || this.#isDestroyed;
      return { kind: hasEnded ? 'take' : 'keep' };
    }
    this.#isAnnounced = true;
    const id = this.idOf(this.#scope);
    const isRenewed = isRenewing && live?.hasUnpublished(touches) === true;
    return id !== this.#presented || isRolling || isRenewed ? { kind: 'give', id } : { kind: 'keep' };
  }

  /** Throws what a commit would, while the app can still answer with an error of its own. */
  assertCommittable(): void {
    const { held, live, touches } = this.#scope;
    if (held !== null && live !== null && !held.deleted) live.assertCopyable(touches);
  }

  /** `isUnheard`: the client gets no head of the app's, so no id that it would have given is used. */
  reach(response: Uint8Array | null, isUnheard = false): PendingVerdict {
    this.#hasReached = true;
    try {
      const verdict = this.#reach(response, isUnheard);
      // `unwritable` tells the client that nothing was saved, which is untrue after an earlier commit.
      return verdict === unwritable && (this.#isLogged || this.#scope.touches.isCarried) ? unknown : verdict;
    } catch (error) {
      return this.refuse(error);
    }
  }

  /** A commit has failed below the app, where nobody could catch it: says it, and lets no success out. */
  refuse(error: unknown): Verdict {
    const { live, touches } = this.#scope;
    warnFailed(this.#request, error);
    if (!isTooLarge(error)) return unknown;
    live?.withdraw(touches);
    this.#failure = { kind: 'too-large' };
    return this.#failure;
  }

  #reach(response: Uint8Array | null, isUnheard: boolean): PendingVerdict {
    if (this.#failure !== null) return this.#failure;
    const { touches } = this.#scope;
    const made = this.#commit(response, isUnheard);
    const hasTouched = touches.isFresh || touches.some((use) => use.isReferenced);
    touches.isFresh = false;
    if (made !== null) return this.#destroying === null ? made : combineVerdicts(this.#destroying, made);
    if (this.#destroying !== null) return this.#destroying;
    return hasTouched ? this.#safe() : safe;
  }

  delivered(): void {
    const { held, isDraft } = this.#scope;
    if (held !== null && !isDraft && this.#isLogged) this.#engine.delivered(held, this.#request);
  }

  /** Commits what is left and leaves. A head that never went out takes the id it would have given with it. */
  end(): void {
    if (this.#isFinished) return;
    this.commitRest();
    this.#isFinished = true;
    this.#scope.live?.leave(this.#scope.touches);
    for (const id of this.#opened) this.#engine.close(id, this.#request);
  }

  /**
   * The app ends its answer. What a stream has changed since its last write may have no write behind it any more, so it is
   * committed here; when that fails, its end is held back. An answer of which nothing has been written yet commits when it
   * is, as one version with its answer: a node that died between two would leave a request of which only the effect is known.
   */
  commitLast(): void {
    if (this.#hasReached) this.#failure ??= this.commitRest();
  }

  /** Commits what is left while the app may still be at work, for a client that has gone away. Gives what it failed with. */
  commitRest(): Verdict | null {
    if (this.#isFinished || this.#failure !== null) return null;
    try {
      const verdict = this.#commit(null, true);
      // Nobody waits for it any more: the response is over.
      if (verdict instanceof Promise) verdict.catch(() => {});
      return null;
    } catch (error) {
      return this.refuse(error);
    }
  }

  #enter(scope: SessionScope, held: SessionHandle): void {
    scope.held = held;
    scope.live = SharedAttributes.of(held);
    scope.live.join(scope.touches);
    if (!this.#opened.includes(held.id)) this.#opened.push(held.id);
  }

  /** `req.session` is over and another, empty one begins. A session that was committed is to be buried. */
  #leavePart(): void {
    const former = this.#scope;
    former.isOver = true;
    former.live?.leave(former.touches);
    if (former.held !== null && !former.isDraft) this.#bury = former.held;
    this.#renewing = null;
    this.#scope = newScope(this.#request, this.#keyed, this.#hooks, former.held?.id ?? former.sibling);
    this.#scope.former = former;
  }

  #liveFor(scope: SessionScope): SharedAttributes {
    if ((scope.held === null || scope.isDraft) && this.#hooks.isHeadSent() && !this.#isAnnounced)
      throw new LimpetError('LIMPET_HEAD_SENT', { action: 'created' });
    if (scope.held === null) {
      this.#enter(scope, this.#engine.create(this.idOf(scope), this.#request));
      scope.isDraft = true;
    }
    return scope.live ?? SharedAttributes.of(scope.held as SessionHandle);
  }

  #isTooLate(scope: SessionScope, name: string): boolean {
    assertChangeable(scope, name);
    if (this.#engine.sealer !== undefined) this.#assertHeadNotSent('changed'); // The session went with the head.
    if (this.#isFinished) warnLateChange(name);
    return this.#isFinished;
  }

  #assertHeadNotSent(action: string): void {
    if (this.#hooks.isHeadSent()) throw new LimpetError('LIMPET_HEAD_SENT', { action });
  }

  #safe(): PendingVerdict {
    const { held, isDraft } = this.#scope;
    return held === null || isDraft ? safe : this.#engine.safe(held, this.#request);
  }

  /** One version out of what this request has touched and differs; null when there is nothing to commit. */
  #commit(answer: Uint8Array | null, isEnd: boolean): PendingVerdict | null {
    const { held, live, isDraft, touches } = this.#scope;
    if (touches.isAborted) return unwritable;
    const isUntold = isEnd && !this.#isHeadDecided;
    if (held === null || live === null) return isUntold ? null : this.#deleteAlone(answer);
    if (isDraft) return isUntold ? null : this.#commitDraft(held, live, answer);
    if (held.deleted) {
      const isRefused = touches.hasWritten || live.hasUnpublished(touches) || this.#renewing !== null;
      return isRefused ? this.#onceSafe(held, gone) : null;
    }
    if (this.#renewing !== null && !isUntold) return this.#commitRenewal(held, live, this.#renewing, answer);
    const collected = live.collect(touches);
    const log = { isKeyed: this.#keyed !== null, isLogged: this.#isLogged, isEnd, hasResponse: answer !== null };
    if (isEmpty(collected.change) && !needsLogEntry(touches, log)) return null;
    return this.#make(held, collected, { answer, bury: null }, () => live.published(collected));
  }

  #commitDraft(held: SessionHandle, live: SharedAttributes, answer: Uint8Array | null): PendingVerdict | null {
    if (live.isEmpty() && !this.#isAnnounced) return this.#deleteAlone(answer);
    const collected = live.collectAll(this.#scope.touches);
    const bury = this.#bury?.id ?? null;
    return this.#make(held, collected, { answer, bury }, () => {
      live.published(collected);
      this.#scope.isDraft = false;
      this.#bury = null;
    });
  }

  /** Regenerated and left empty: the old session ends, and no new one begins. */
  #deleteAlone(response: Uint8Array | null): PendingVerdict | null {
    const old = this.#bury;
    this.#bury = null;
    if (old === null) return null;
    this.#isDestroyed = true;
    this.#destroying = this.#endOf(old, response);
    return this.#destroying;
  }

  /** The tombstone: this request's own, or one that another has made and that must be safe before this one's answer says so (P13). */
  #endOf(old: SessionHandle, answer: Uint8Array | null): PendingVerdict {
    if (old.deleted) return this.#engine.safe(old, this.#request);
    return this.#make(old, noChange, { answer, bury: old.id });
  }

  #commitRenewal(
    held: SessionHandle,
    live: SharedAttributes,
    id: SessionId,
    answer: Uint8Array | null,
  ): PendingVerdict {
    const collected = live.collectAll(this.#scope.touches);
    const next = this.#engine.create(id, this.#request);
    if (!this.#opened.includes(id)) this.#opened.push(id);
    return this.#make(next, collected, { answer, bury: held.id }, () => {
      live.published(collected);
      live.leave(this.#scope.touches);
      this.#enter(this.#scope, next);
      this.#scope.live?.adopt(live);
      this.#renewing = null;
    });
  }

  #make(
    held: SessionHandle,
    { change, carries }: CollectedChanges,
    { answer, bury }: CommitExtras,
    onMade?: () => void,
  ): PendingVerdict {
    const destroy = bury === held.id;
    const made: CommitInput = { change, carries, destroy, answer, bury: destroy ? null : bury, keyed: this.#keyed };
    const verdict = this.#engine.commit(held, this.#request, made);
    // Any word at once but `safe` says that the record is as it was: what the live values have beyond it is still unpublished.
    const isRefused = !(verdict instanceof Promise) && verdict.kind !== 'safe';
    if (!isRefused) {
      this.#isLogged = true;
      this.#scope.touches.noteCommit();
      onMade?.();
    }
    if (isRefused && verdict.kind === 'unwritable') {
      // Its changes and its id are in the log already: only the response is not kept for a retry.
      if (this.#isLogged && bury === null && isEmpty(change) && held.mark.version > 0) return safe;
      abortScope(this.#scope);
      return unwritable;
    }
    // Whatever room there is later: this answer will have said that there is no session.
    if (isRefused && verdict.kind === 'full') this.#failure = verdict;
    return isRefused && verdict.kind !== 'unknown' && verdict.kind !== 'full' ? this.#onceSafe(held, verdict) : verdict;
  }

  /** A refusal shows what another request has committed, and that must not be undone afterwards any more (P4). */
  #onceSafe(held: SessionHandle, refusal: Verdict): PendingVerdict {
    return combineVerdicts(this.#engine.safe(held, this.#request), refusal);
  }
}
