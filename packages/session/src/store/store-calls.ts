import { type LimpetError, type SessionId, TransientMap } from '@limpet/core';
import type { Verdict } from '../engine/engine.ts';
import { assignError, warnOnce } from '../engine/request-errors.ts';
import { warnUncaught } from '../middleware/refusal.ts';
import { type Caller, finishInOrder, type Pending, type StoreCallback } from './call-order.ts';
import { type CallResult, resultOfCall, type StoreCommits, type StoreWrite } from './store-commits.ts';
import type { StoreRequest } from './store-request.ts';
import type { StoreRules } from './store-rules.ts';

export const atOnce = (callback: () => void): void => callback();
const ignore = (): void => {};

/**
 * Runs a store's calls and delivers their results. As in a memory store, each call is done before the next begins, although a call may have
 * to wait for another process. Calls on different sessions run side by side. `request` is null for a call outside any request.
 */
export class StoreCalls {
  readonly #rules: StoreRules;
  readonly #commits: StoreCommits;
  /** The latest unfinished call on each session. */
  readonly #pending = new TransientMap<SessionId, Promise<unknown>>();
  readonly #outside: Caller = { last: null, barrier: null };
  /** The requests whose write waits for their response. Any other call on the session runs that write first. */
  readonly #holders = new TransientMap<SessionId, StoreRequest>();

  constructor(rules: StoreRules, commits: StoreCommits) {
    this.#rules = rules;
    this.#commits = commits;
  }

  /** Whether a call of this request on this session would run and call back at once. */
  isIdle({ last, barrier }: Caller, id: SessionId): boolean {
    return last === null && barrier === null && !this.#holders.get(id) && !this.#pending.get(id);
  }

  /** The write waits for the gate, so that one append has both the change and the response. */
  holdForResponse(request: StoreRequest, write: StoreWrite): void {
    this.releaseHeldWrite(request);
    this.releaseHeldWrite(this.#holders.get(write.id));
    this.#holders.set(write.id, request);
    request.heldWrite = write;
  }

  /** Runs the write that the request holds, if any. `response` is stored with it. */
  releaseHeldWrite(request: StoreRequest | undefined, response: Uint8Array | null = null): void {
    const write = request?.heldWrite ?? null;
    if (request === undefined || write === null) return;
    request.heldWrite = null;
    this.#holders.delete(write.id);
    this.runWrite(request, write, response, undefined);
  }

  /** Gives the write to the engine, after the earlier calls on its session. */
  runWrite(
    request: StoreRequest | null,
    write: StoreWrite,
    response: Uint8Array | null,
    callback: StoreCallback | undefined,
  ): void {
    const work = () => resultOfCall(() => this.#commits.write(write, response), write.settle);
    this.change(request, write.id, effectOf(write), () => this.onSession(request, write.id, work), callback);
  }

  /** Runs a call that changes sessions. Its result goes to the callback, and to the request for its response. */
  change(
    request: StoreRequest | null,
    id: SessionId | null,
    effect: WriteEffect,
    call: () => Pending<CallResult>,
    callback: StoreCallback | undefined,
  ): void {
    request?.join(null);
    finishInOrder(request ?? this.#outside, call, (_, ended, isLate) => {
      const { verdict, error } = ended as CallResult;
      if (verdict.kind !== 'safe') request?.failed(id, verdict, callback !== undefined, error);
      else if (effect !== 'touch') request?.stored(id, effect === 'change');
      if (callback !== undefined) this.#callBack(request, callback, error, null, isLate ? atOnce : this.#rules.defer);
      // The client learns the other causes from the response, and the operator from the node's reports.
      else if (error !== null && (request === null || request.isOver || isAppFault(verdict))) warnUnsaved(error);
    });
  }

  /** Runs a call that changes nothing. Only the callback gets its result. */
  read<Result>(
    request: StoreRequest | null,
    call: () => Pending<Result>,
    callback: StoreCallback<Result> | undefined,
    defer = this.#rules.defer,
  ): void {
    request?.join(null);
    finishInOrder(request ?? this.#outside, call, (error, result, isLate) => {
      if (callback !== undefined) this.#callBack(request, callback, error, result, isLate ? atOnce : defer);
    });
  }

  #callBack<Result>(
    request: StoreRequest | null,
    callback: StoreCallback<Result>,
    error: unknown,
    result: Result | undefined,
    defer: StoreRules['defer'],
  ): void {
    if (error !== null) assignError(error, (own) => (request === null ? warnUncaught(own) : request.refuse(own)));
    defer(() => (error === null ? callback(null, result) : callback(error)));
  }

  /** Runs `work` when the earlier calls on this session are done; synchronously if there are none. */
  onSession<Result>(request: StoreRequest | null, id: SessionId, work: () => Pending<Result>): Pending<Result> {
    this.releaseHeldWrite(this.#holders.get(id));
    const { barrier } = request ?? this.#outside;
    const before = this.#pending.get(id);
    const result = before === undefined && barrier === null ? work() : Promise.all([before, barrier]).then(work);
    if (!(result instanceof Promise)) return result;
    const done: Promise<unknown> = result
      .then(ignore, ignore)
      .then(() => this.#pending.get(id) === done && this.#pending.delete(id));
    this.#pending.set(id, done);
    return result;
  }

  /** Runs `work` when all earlier calls are done. Other callers do not wait for it, because it may take long. */
  onAll<Result>(request: StoreRequest | null, work: () => Promise<Result>): Promise<Result> {
    for (const holder of this.#holders.values()) this.releaseHeldWrite(holder);
    const caller = request ?? this.#outside;
    const before = [...this.#pending.values(), ...(caller.barrier === null ? [] : [caller.barrier])];
    const result = before.length === 0 ? work() : Promise.all(before).then(work);
    const barrier = result.then(ignore, ignore).then(() => {
      if (caller.barrier === barrier) caller.barrier = null;
    });
    caller.barrier = barrier;
    return result;
  }
}

/** `same`: a `set` that has found no differences. */
type WriteEffect = 'change' | 'same' | 'touch';

export function effectOf(write: StoreWrite): WriteEffect {
  if (write.kind === 'touch') return 'touch';
  return write.kind === 'merge' && write.set.size + write.remove.length === 0 ? 'same' : 'change';
}

const isAppFault = ({ kind }: Verdict): boolean => kind === 'too-large' || kind === 'refused';

function warnUnsaved(error: unknown): void {
  const { code = 'LIMPET_NOT_COPYABLE', message = String(error) } = error as Partial<LimpetError>;
  warnOnce(code, `a change to a session is not saved: ${message}`);
}
