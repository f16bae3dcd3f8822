import { type Keyed, LimpetError, type RequestId, type SessionId } from '@limpet/core';
import type { Participant, RequestContext } from './context.ts';
import { updateSession } from './draft.ts';
import { type CommitInput, type Engine, gone, type Held, safe, unknown, unwritable, type Verdict } from './engine.ts';
import { createFacade, type FacadeOwner } from './facade.ts';
import { isForTheLog } from './for-the-log.ts';
import { warnLateChange } from './late-change.ts';
import { type Collected, isEmpty, Live, noChange } from './live.ts';
import { abortPart, assertChangeable, newPart, type Part } from './part.ts';
import type { ResponseCookie } from './session-cookie.ts';
import type { Announcement, Surroundings } from './surroundings.ts';
import type { SessionData } from './types.ts';
import { combineVerdicts, isTooLarge, type Pending, rejectUnsafe, warnFailed } from './verdict.ts';

/** The answer that a commit keeps, and the id that ends with it: that of the session itself makes a tombstone. */
type Written = Pick<CommitInput, 'answer' | 'bury'>;

/** The session layer's part in one request: turns what the app does with `req.session` into commits (P16). */
export class RequestSession implements Omit<Participant, 'end'>, FacadeOwner {
  readonly #engine: Engine;
  readonly #request: RequestId;
  readonly #keyed: Keyed | null;
  readonly #presented: SessionId | null;
  readonly #surroundings: Surroundings;
  /** Every id the engine counts this request as running on. */
  readonly #opened: SessionId[];
  #part: Part;
  #cookie: ResponseCookie | null = null;
  /** `regenerate` has been called: this session ends in the write that makes the new one. */
  #bury: Held | null = null;
  /** `renew` has been called: the id under which the session goes on. */
  #renewing: SessionId | null = null;
  #destroying: Pending | null = null;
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
    { request, keyed }: Pick<RequestContext, 'request' | 'keyed'>,
    presented: SessionId | null,
    held: Held | null,
    surroundings: Surroundings,
  ) {
    this.#engine = engine;
    this.#request = request;
    this.#keyed = keyed;
    this.#presented = presented;
    this.#surroundings = surroundings;
    this.#hasReached = surroundings.isHeadSent();
    // What `open` was asked for counts as running here whether or not it led to a session.
    this.#opened = presented === null ? [] : [presented];
    this.#part = newPart(request, keyed, surroundings, held === null ? presented : null);
    if (held !== null) this.#enter(this.#part, held);
    surroundings.show(createFacade(this, this.#part));
  }

  held(): Held | null {
    return this.#part.held;
  }

  /** The session could not be loaded: whatever the app answers, the client learns that, or the node it has moved to serves it. */
  fail(verdict: Verdict): void {
    this.#failure = verdict;
  }

  // What the app does with the attributes, by way of the facade.

  read(part: Part, name: string): unknown {
    return part.live?.get(part.touches, name);
  }

  has(part: Part, name: string): boolean {
    return part.live?.has(part.touches, name) ?? false;
  }

  list(part: Part): string[] {
    return part.live?.list(part.touches) ?? [];
  }

  write(part: Part, name: string, value: unknown, mostBytes: number): void {
    if (this.#isTooLate(part, name)) return;
    if (part.held === null && value === undefined) return;
    this.#liveFor(part).set(part.touches, name, value, mostBytes);
  }

  remove(part: Part, name: string): void {
    if (part.live === null || !part.live.has(part.touches, name) || this.#isTooLate(part, name)) return;
    part.live.delete(part.touches, name);
  }

  /** The id of what `req.session` is now. */
  get id(): SessionId {
    return this.#renewing ?? this.idOf(this.#part);
  }

  idOf(part: Part): SessionId {
    if (part === this.#part && this.#renewing !== null) return this.#renewing;
    if (part.held !== null) return part.held.id;
    part.id ??= this.#engine.mint(part.kin);
    return part.id;
  }

  get cookie(): ResponseCookie {
    this.#cookie ??= this.#surroundings.makeCookie();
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
    this.#surroundings.show(createFacade(this, this.#part));
    return Promise.resolve();
  }

  renew(): Promise<void> {
    const { held, isDraft } = this.#part;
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
    this.#surroundings.show(undefined);
    if (old === null) return Promise.resolve();
    this.#destroying = this.#endOf(old, null);
    return rejectUnsafe(this.#destroying);
  }

  /** `req.session` was taken away by the app: ends the session in the write that has the answer. */
  discard(): void {
    if (this.#part.held !== null) this.#leavePart();
  }

  async save(): Promise<void> {
    await rejectUnsafe(this.#failure ?? this.#commit(null, false) ?? this.#safe());
  }

  async reload(): Promise<void> {
    if (this.#part.held?.deleted) throw new LimpetError('LIMPET_SESSION_GONE', { attribute: '*' });
    this.rollback();
    // A WebSocket keeps its session for hours: it may start again from the committed values.
    if (this.#hasReached) this.#part.touches.isAborted = false;
  }

  rollback(): readonly string[] {
    return this.#part.live?.restore(this.#part.touches) ?? [];
  }

  update<Result>(change: (session: Partial<SessionData>) => Result): Result {
    return updateSession(this, this.#part, change);
  }

  touch(): void {
    const { held, isDraft } = this.#part;
    if (held !== null && !isDraft && !held.deleted) this.#engine.touch(held);
  }

  // What the response does.

  /** Decides what the head about to be written tells the client, `isRenewing`: also when the session has changed. From here on no new id can be given. */
  announce(isRolling: boolean, isRenewing = false): Announcement {
    this.#isHeadDecided = true;
    const { held, live, isDraft, touches } = this.#part;
    if (held === null || held.deleted || (isDraft && live?.isEmpty())) {
      const hasEnded = this.#bury !== null || this.#isDestroyed;
      return { kind: hasEnded ? 'take' : 'keep' };
    }
    this.#isAnnounced = true;
    const id = this.idOf(this.#part);
    const isRenewed = isRenewing && live?.hasUnpublished(touches) === true;
    return id !== this.#presented || isRolling || isRenewed ? { kind: 'give', id } : { kind: 'keep' };
  }

  /** Throws what a commit would, while the app can still answer with an error of its own. */
  assertCommittable(): void {
    const { held, live, touches } = this.#part;
    if (held !== null && live !== null && !held.deleted) live.assertCopyable(touches);
  }

  /** `isUnheard`: the client gets no head of the app's, so no id that it would have given is used. */
  reach(answer: Uint8Array | null, isUnheard = false): Pending {
    this.#hasReached = true;
    try {
      const verdict = this.#reach(answer, isUnheard);
      // `unwritable` tells the client that nothing was saved, which is untrue after an earlier commit.
      return verdict === unwritable && (this.#isLogged || this.#part.touches.isCarried) ? unknown : verdict;
    } catch (error) {
      return this.refuse(error);
    }
  }

  /** A commit has failed below the app, where nobody could catch it: says it, and lets no success out. */
  refuse(error: unknown): Verdict {
    const { live, touches } = this.#part;
    warnFailed(this.#request, error);
    if (!isTooLarge(error)) return unknown;
    live?.withdraw(touches);
    this.#failure = { kind: 'too-large' };
    return this.#failure;
  }

  #reach(answer: Uint8Array | null, isUnheard: boolean): Pending {
    if (this.#failure !== null) return this.#failure;
    const { touches } = this.#part;
    const made = this.#commit(answer, isUnheard);
    const hasTouched = touches.isFresh || touches.some((use) => use.isReferenced);
    touches.isFresh = false;
    if (made !== null) return this.#destroying === null ? made : combineVerdicts(this.#destroying, made);
    if (this.#destroying !== null) return this.#destroying;
    return hasTouched ? this.#safe() : safe;
  }

  delivered(): void {
    const { held, isDraft } = this.#part;
    if (held !== null && !isDraft && this.#isLogged) this.#engine.delivered(held, this.#request);
  }

  /** Commits what is left and leaves. A head that never went out takes the id it would have given with it. */
  end(): void {
    if (this.#isFinished) return;
    this.commitRest();
    this.#isFinished = true;
    this.#part.live?.leave(this.#part.touches);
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

  #enter(part: Part, held: Held): void {
    part.held = held;
    part.live = Live.of(held);
    part.live.join(part.touches);
    if (!this.#opened.includes(held.id)) this.#opened.push(held.id);
  }

  /** `req.session` is over and another, empty one begins. A session that was committed is to be buried. */
  #leavePart(): void {
    const former = this.#part;
    former.isOver = true;
    former.live?.leave(former.touches);
    if (former.held !== null && !former.isDraft) this.#bury = former.held;
    this.#renewing = null;
    this.#part = newPart(this.#request, this.#keyed, this.#surroundings, former.held?.id ?? former.kin);
    this.#part.former = former;
  }

  #liveFor(part: Part): Live {
    if ((part.held === null || part.isDraft) && this.#surroundings.isHeadSent() && !this.#isAnnounced)
      throw new LimpetError('LIMPET_HEAD_SENT', { action: 'created' });
    if (part.held === null) {
      this.#enter(part, this.#engine.create(this.idOf(part), this.#request));
      part.isDraft = true;
    }
    return part.live ?? Live.of(part.held as Held);
  }

  #isTooLate(part: Part, name: string): boolean {
    assertChangeable(part, name);
    if (this.#engine.sealer !== undefined) this.#assertHeadNotSent('changed'); // The session went with the head.
    if (this.#isFinished) warnLateChange(name);
    return this.#isFinished;
  }

  #assertHeadNotSent(action: string): void {
    if (this.#surroundings.isHeadSent()) throw new LimpetError('LIMPET_HEAD_SENT', { action });
  }

  #safe(): Pending {
    const { held, isDraft } = this.#part;
    return held === null || isDraft ? safe : this.#engine.safe(held, this.#request);
  }

  /** One version out of what this request has touched and differs; null when there is nothing to commit. */
  #commit(answer: Uint8Array | null, isEnd: boolean): Pending | null {
    const { held, live, isDraft, touches } = this.#part;
    if (touches.isAborted) return unwritable;
    const isUntold = isEnd && !this.#isHeadDecided;
    if (held === null || live === null) return isUntold ? null : this.#buryAlone(answer);
    if (isDraft) return isUntold ? null : this.#commitDraft(held, live, answer);
    if (held.deleted) {
      const isRefused = touches.hasWritten || live.hasUnpublished(touches) || this.#renewing !== null;
      return isRefused ? this.#onceSafe(held, gone) : null;
    }
    if (this.#renewing !== null && !isUntold) return this.#commitRenewal(held, live, this.#renewing, answer);
    const collected = live.collect(touches);
    const log = { isKeyed: this.#keyed !== null, isLogged: this.#isLogged, isEnd, hasAnswer: answer !== null };
    if (isEmpty(collected.change) && !isForTheLog(touches, log)) return null;
    return this.#make(held, collected, { answer, bury: null }, () => live.published(collected));
  }

  #commitDraft(held: Held, live: Live, answer: Uint8Array | null): Pending | null {
    if (live.isEmpty() && !this.#isAnnounced) return this.#buryAlone(answer);
    const collected = live.collectAll(this.#part.touches);
    const bury = this.#bury?.id ?? null;
    return this.#make(held, collected, { answer, bury }, () => {
      live.published(collected);
      this.#part.isDraft = false;
      this.#bury = null;
    });
  }

  /** Regenerated and left empty: the old session ends, and no new one begins. */
  #buryAlone(answer: Uint8Array | null): Pending | null {
    const old = this.#bury;
    this.#bury = null;
    if (old === null) return null;
    this.#isDestroyed = true;
    this.#destroying = this.#endOf(old, answer);
    return this.#destroying;
  }

  /** The tombstone: this request's own, or one that another has made and that must be safe before this one's answer says so (P13). */
  #endOf(old: Held, answer: Uint8Array | null): Pending {
    if (old.deleted) return this.#engine.safe(old, this.#request);
    return this.#make(old, noChange, { answer, bury: old.id });
  }

  #commitRenewal(held: Held, live: Live, id: SessionId, answer: Uint8Array | null): Pending {
    const collected = live.collectAll(this.#part.touches);
    const next = this.#engine.create(id, this.#request);
    if (!this.#opened.includes(id)) this.#opened.push(id);
    return this.#make(next, collected, { answer, bury: held.id }, () => {
      live.published(collected);
      live.leave(this.#part.touches);
      this.#enter(this.#part, next);
      this.#part.live?.adopt(live);
      this.#renewing = null;
    });
  }

  #make(held: Held, { change, carries }: Collected, { answer, bury }: Written, onMade?: () => void): Pending {
    const destroy = bury === held.id;
    const made: CommitInput = { change, carries, destroy, answer, bury: destroy ? null : bury, keyed: this.#keyed };
    const verdict = this.#engine.commit(held, this.#request, made);
    // Any word at once but `safe` says that the record is as it was: what the live values have beyond it is still unpublished.
    const isRefused = !(verdict instanceof Promise) && verdict.kind !== 'safe';
    if (!isRefused) {
      this.#isLogged = true;
      this.#part.touches.noteCommit();
      onMade?.();
    }
    if (isRefused && verdict.kind === 'unwritable') {
      // Its changes and its id are in the log already: only the response is not kept for a retry.
      if (this.#isLogged && bury === null && isEmpty(change) && held.mark.version > 0) return safe;
      abortPart(this.#part);
      return unwritable;
    }
    // Whatever room there is later: this answer will have said that there is no session.
    if (isRefused && verdict.kind === 'full') this.#failure = verdict;
    return isRefused && verdict.kind !== 'unknown' && verdict.kind !== 'full' ? this.#onceSafe(held, verdict) : verdict;
  }

  /** A refusal shows what another request has committed, and that must not be undone afterwards any more (P4). */
  #onceSafe(held: Held, refusal: Verdict): Pending {
    return combineVerdicts(this.#engine.safe(held, this.#request), refusal);
  }
}
