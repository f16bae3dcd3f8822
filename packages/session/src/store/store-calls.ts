import { LimpetError, type SessionId, TransientMap } from '@limpet/core';
import { setImmediate } from '../engine/deferral.ts';
import { errorOf, type PendingVerdict, unknown, unstorable, type Verdict } from '../engine/engine.ts';
import { assignError, warnOnce } from '../engine/request-errors.ts';
import { refusalBy, warnUncaught } from '../middleware/refusal.ts';
import { andThen, type Pending, type StoreCallback } from './pending.ts';
import type { StoreCommits, StoreWrite } from './store-commits.ts';
import type { StoreRules } from './store-rules.ts';

export const atOnce = (callback: () => void): void => callback();
const ignore = (): void => {};

/** A response waits for the calls that callbacks make, and for theirs, up to this depth. An app may poll its store for ever. */
const callbackDepthMax = 8;

/** What all callers of one store share. */
export class SessionQueues {
  /** The latest unfinished call on each session. */
  readonly pending = new TransientMap<SessionId, Promise<unknown>>();
  /** The caller that holds a write to each session. */
  readonly holders = new TransientMap<SessionId, StoreCalls>();
}

export interface CalledStore {
  readonly rules: StoreRules;
  readonly commits: StoreCommits;
  readonly queues: SessionQueues;
}

/** What calls need of the `StoreRequest` that makes them. */
interface CallingRequest {
  readonly isOver: boolean;
  readonly isEndingUngated: boolean;
  join(id: null): void;
  refuse(error: LimpetError): void;
}

type Done<Result> = (error: unknown, result: Result | undefined, isLate: boolean) => void;

/** A call whose change is not stored. `isTold`: the app has got the error. */
interface Failure {
  readonly id: SessionId | null;
  readonly verdict: Verdict;
  readonly isTold: boolean;
}

/**
 * The calls of one caller: a request, or all code outside of requests. As in a memory store, each call is done before the next begins,
 * although a call may have to wait for another process. Calls on different sessions run side by side.
 *
 * It owns a write from its plan to its result. The write may first be _held_ for the response (`hold`). It then waits for the earlier calls
 * on its session, and is committed (`write`). Its result is recorded (`change`), and decides whether the response may leave (`refusal`).
 */
export class StoreCalls {
  readonly #store: CalledStore;
  readonly #request: CallingRequest | null;
  /** The write that waits for the response. Any other call on its session releases it sooner. */
  #held: StoreWrite | null = null;
  /** Resolves when the latest call has called back; null if none is pending. Never rejects. */
  #last: Promise<void> | null = null;
  /** The pending call on all sessions, such as `clear`, for which later calls wait. */
  #barrier: Promise<unknown> | null = null;
  #failures: readonly Failure[] = [];
  #hasWritten = false;

  constructor(store: CalledStore, request: CallingRequest | null) {
    this.#store = store;
    this.#request = request;
  }

  get isHolding(): boolean {
    return this.#held !== null;
  }

  get isDone(): boolean {
    return this.#held === null && this.#last === null;
  }

  /** Whether a call on this session would run and call back at once. */
  isIdle(id: SessionId): boolean {
    const { holders, pending } = this.#store.queues;
    return this.#last === null && this.#barrier === null && !holders.get(id) && !pending.get(id);
  }

  // ——— A write, step by step ———

  /** A change waits for `flush`, so that one commit has both the change and the response. A write that changes no value runs at once. */
  hold(write: StoreWrite) {
    if (effectOf(write) !== 'change') return this.write(write, undefined);
    const { holders } = this.#store.queues;
    this.release();
    holders.get(write.id)?.release();
    holders.set(write.id, this);
    this.#held = write;
  }

  /** Runs the held write, and resolves when all calls are done. Null if they are done already. */
  flush(response: Uint8Array | null): Promise<void> | null {
    // A response that may still be refused must not be stored.
    this.release(this.#last === null && this.#failures.length === 0 ? response : null);
    return this.#last === null ? null : this.#whenDone();
  }

  /** Runs the held write, if there is one. */
  release(response: Uint8Array | null = null): void {
    const write = this.#held;
    if (write === null) return;
    this.#held = null;
    this.#store.queues.holders.delete(write.id);
    this.write(write, undefined, response);
  }

  /** Commits the write, after the earlier calls on its session. `response` is stored with it. */
  write(write: StoreWrite, callback: StoreCallback | undefined, response: Uint8Array | null = null): void {
    const work = () => resultOfCall(() => this.#store.commits.write(write, response), write.settle);
    this.change(write.id, () => this.onSession(write.id, work), callback, effectOf(write));
  }

  /** Runs a call that changes sessions. Its result goes to the callback, and is recorded for the response. */
  change(id: SessionId | null, call: () => Pending<CallResult>, callback?: StoreCallback, effect: Effect = 'change') {
    const request = this.#request;
    this.#finishInOrder(call, (_, ended, isLate) => {
      const { verdict, error } = ended as CallResult;
      if (verdict.kind !== 'safe') {
        this.failed(id, verdict, callback !== undefined);
        // Without a gate, nothing else keeps the response from acknowledging the change.
        if (error !== null && request?.isEndingUngated) request.refuse(error as LimpetError);
      } else if (effect !== 'touch') {
        // It takes the place of the calls on the same session that have failed.
        this.#hasWritten ||= effect === 'change';
        if (this.#failures.length > 0) this.#failures = this.#failures.filter((failure) => failure.id !== id);
      }
      if (callback !== undefined) this.#callBack(callback, error, null, isLate ? atOnce : this.#store.rules.defer);
      // The client learns the other causes from the response, and the operator from the node's reports.
      else if (error !== null && (request === null || request.isOver || isAppFault(verdict))) warnUnsaved(error);
    });
  }

  /** Records a failure for the response, if there is one. */
  failed(id: SessionId | null, verdict: Verdict, isTold: boolean): void {
    if (this.#request !== null) this.#failures = [...this.#failures, { id, verdict, isTold }];
  }

  /** Why this response must not leave, or null. The app's own error page may leave, because it acknowledges nothing. */
  refusal(res: { readonly statusCode: number }): Verdict | null {
    if (this.#failures.length === 0) return null;
    const isFinal = ({ verdict }: Failure): boolean => verdict.kind === 'duplicate' || verdict.kind === 'unloaded';
    const final = this.#failures.find(isFinal);
    if (final === undefined && res.statusCode >= 400 && this.#failures.some(({ isTold }) => isTold)) return null;
    const { verdict } = final ?? (this.#failures[0] as Failure);
    // These tell the client that nothing was saved.
    return this.#hasWritten && (verdict.kind === 'unwritable' || verdict.kind === 'rejected') ? unknown : verdict;
  }

  // ——— The order of calls ———

  /** Runs a call that changes nothing. Only the callback gets its result. */
  read<Result>(call: () => Pending<Result>, callback?: StoreCallback<Result>, defer = this.#store.rules.defer): void {
    this.#finishInOrder(call, (error, result, isLate) => {
      if (callback !== undefined) this.#callBack(callback, error, result, isLate ? atOnce : defer);
    });
  }

  /** Runs `work` when the earlier calls on this session are done; synchronously if there are none. */
  onSession<Result>(id: SessionId, work: () => Pending<Result>): Pending<Result> {
    const { holders, pending } = this.#store.queues;
    holders.get(id)?.release();
    const before = pending.get(id);
    const isFree = before === undefined && this.#barrier === null;
    const result = isFree ? work() : Promise.all([before, this.#barrier]).then(work);
    if (!(result instanceof Promise)) return result;
    const forget = (): unknown => pending.get(id) === done && pending.delete(id);
    const done: Promise<unknown> = result.then(ignore, ignore).then(forget);
    pending.set(id, done);
    return result;
  }

  /** Runs `work` when all earlier calls are done. Other callers do not wait for it, because it may take long. */
  onAll<Result>(work: () => Promise<Result>): Promise<Result> {
    const { holders, pending } = this.#store.queues;
    for (const holder of holders.values()) holder.release();
    const before = [...pending.values(), ...(this.#barrier === null ? [] : [this.#barrier])];
    const result = before.length === 0 ? work() : Promise.all(before).then(work);
    const barrier = result.then(ignore, ignore).then(() => {
      if (this.#barrier === barrier) this.#barrier = null;
    });
    this.#barrier = barrier;
    return result;
  }

  /** Runs `call`, and passes its result to `done` after the earlier results; synchronously if nothing is pending. */
  #finishInOrder<Result>(call: () => Pending<Result>, done: Done<Result>) {
    this.#request?.join(null);
    let [error, result]: [unknown, Pending<Result> | undefined] = [null, undefined];
    try {
      result = call();
    } catch (thrown) {
      error = thrown;
    }
    if (!(result instanceof Promise) && this.#last === null) return done(error, result, false);
    const settled = Promise.allSettled([result, this.#last]);
    const last = new Promise<void>((resolve) => {
      // An immediate keeps an exception in the app's callback from becoming a promise rejection.
      void settled.then(([own]) =>
        setImmediate(() => {
          if (this.#last === last) this.#last = null;
          resolve();
          if (own.status === 'fulfilled') done(error, own.value, true);
          else done(own.reason, undefined, true);
        }),
      );
    });
    this.#last = last;
  }

  async #whenDone(): Promise<void> {
    for (let depth = 0; depth < callbackDepthMax && this.#last !== null; depth += 1) await this.#last;
  }

  #callBack<Result>(callback: StoreCallback<Result>, error: unknown, result: Result | undefined, defer: typeof atOnce) {
    const request = this.#request;
    if (error !== null) assignError(error, (own) => (request === null ? warnUncaught(own) : request.refuse(own)));
    defer(() => (error === null ? callback(null, result) : callback(error)));
  }
}

/** The result of a call that changes sessions: for the gate, and for the callback. */
interface CallResult {
  readonly verdict: Verdict;
  readonly error: unknown;
}

const resultOf = (verdict: Verdict): CallResult => ({ verdict, error: errorOf(verdict) });

export const failure = (error: unknown): CallResult => ({
  verdict: error instanceof LimpetError ? refusalBy(error) : unstorable,
  error,
});

/** Never throws or rejects. `settle` gets the verdict before the next call on the session begins. */
export function resultOfCall(work: () => PendingVerdict, settle?: (verdict: Verdict) => void): Pending<CallResult> {
  let ended: Pending<CallResult>;
  try {
    const result = work();
    ended = result instanceof Promise ? result.then(resultOf, failure) : resultOf(result);
  } catch (error) {
    ended = failure(error);
  }
  return andThen(ended, (known) => {
    settle?.(known.verdict);
    return known;
  });
}

/** `same`: a `set` that has found no differences. */
type Effect = 'change' | 'same' | 'touch';

function effectOf(write: StoreWrite): Effect {
  if (write.kind === 'touch') return 'touch';
  return write.kind === 'merge' && write.set.size + write.remove.length === 0 ? 'same' : 'change';
}

const isAppFault = ({ kind }: Verdict): boolean => kind === 'too-large' || kind === 'refused';

function warnUnsaved(error: unknown): void {
  const { code = 'LIMPET_NOT_COPYABLE', message = String(error) } = error as Partial<LimpetError>;
  warnOnce(code, `a change to a session is not saved: ${message}`);
}
