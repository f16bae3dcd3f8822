import type { IncomingMessage } from 'node:http';
import {
  type CarriedRequest,
  type Change,
  type Encoded,
  emptyInput,
  type IdempotencyDigests,
  LimpetError,
  type RequestId,
  type SessionId,
  sessionLimitsDefault,
} from '@limpet/core';
import { assertSessionFits, decode, watchSize } from '../codec/codec.ts';
import { type PendingVerdict, type SessionHandle, safe, type Verdict } from '../engine/engine.ts';
import {
  assertReadable,
  schemaAfterChange,
  schemaAttribute,
  warnOfCappedTimeout,
} from '../request/hidden-attributes.ts';
import {
  currentRuntime,
  isRefusedByApp,
  markLoading,
  randomRequestId,
  type WorkerRequestContext,
} from '../runtime/runtime.ts';
import type { Base } from './base.ts';
import { changeExpiry, hasExpired, hasLifetime, type WantedExpiry } from './expiry.ts';
import { andThen, type Pending } from './pending.ts';
import type { StoreRules } from './store-rules.ts';
import { generationAttribute, isAppData, isHiddenAttribute } from './stored-session.ts';

/** The part of a request's context that a store needs. Without a worker it has only `request` and `keyed`. */
export type StoreContext = Pick<WorkerRequestContext, 'request' | 'keyed'> & Partial<WorkerRequestContext>;

/** A session that a request has opened or generated. It is committed under the request's id, so that a retry does not run the request again. */
export type OwnSession = Readonly<OwnState>;

/** Only `StoreCommits` changes it, so other files get it as `OwnSession`. */
interface OwnState {
  readonly id: SessionId;
  readonly sid: string;
  readonly req: IncomingMessage;
  readonly context: StoreContext;
  /** Null while there is none. */
  handle: SessionHandle | null;
  /** The request has generated the id. */
  readonly isGenerated: boolean;
  /** What the session's request log has of this request. */
  logged: 'nothing' | 'request' | 'response';
  /** A commit has stored the request's Idempotency-Key. */
  hasStoredKey: boolean;
  /** The request has recorded a use. */
  isUsed: boolean;
  /** A write has found that somebody else has ended the session. */
  hasEnded: boolean;
  /** The request no longer keeps the session open. */
  isClosed: boolean;
  /** The session that ends in the write that creates this one. */
  replaces: SessionId | null;
}

/** A `set` or `touch`, with the values as they were at the call. */
export interface StoreWrite {
  /** `replace` and `overwrite` remove the attributes that are not in `set`. Only `replace` may create the session. */
  readonly kind: 'replace' | 'overwrite' | 'merge' | 'touch';
  readonly id: SessionId;
  readonly sid: string;
  readonly own: OwnState | null;
  /** The store has generated the id, and nothing is stored under it yet. */
  readonly isNew: boolean;
  /** The request that writes has generated the id. */
  readonly isByCreator: boolean;
  /** As in `CommitInput`. */
  readonly isProvisional: boolean;
  readonly set: Map<string, Encoded>;
  readonly remove: readonly string[];
  readonly expiry: WantedExpiry;
  readonly carries: readonly CarriedRequest[];
  /** The write is made only to a live session of this generation. Undefined for any. */
  generation: unknown;
  /** Called in place of the write. `foreign`: the key is that of a session in another store. `outdated`: `generation` has ended. */
  skipped: ((why: 'foreign' | 'outdated') => void) | undefined;
  /** Gets the verdict before the next call on the session begins. */
  readonly settle: ((verdict: Verdict) => void) | undefined;
}

const isNoUse = (): boolean => false;

/** Turns the calls of a store into reads and commits of its engine. The caller runs one at a time for each session. */
export class StoreCommits {
  readonly #rules: StoreRules;

  constructor(rules: StoreRules) {
    this.#rules = rules;
  }

  /** Lets the first write of `next` end `former`. Returns the id of the session that has to end, if any. */
  replace(former: OwnState, next: OwnState | null): SessionId | null {
    const isStored = Boolean(former.handle?.mark.version) && !former.handle?.deleted;
    // A session that was never saved passes on the one that it had to end.
    const endingId = isStored ? former.id : former.replaces;
    former.replaces = null;
    if (next !== null) next.replaces = endingId;
    return endingId;
  }

  /** The generated id names no session after all, so it replaces none. */
  discard(own: OwnState): void {
    own.replaces = null;
  }

  /** The request no longer keeps its sessions open. */
  close(sessions: readonly OwnState[], lastRead: Base | null): void {
    for (const own of sessions) {
      const { id, handle, isUsed, isGenerated, isClosed } = own;
      if (isClosed) continue;
      own.isClosed = true;
      const engine = this.#rules.engine();
      // In a memory store, a session without a lifetime would not need a `touch` to stay.
      const isIdle = !isUsed && !isGenerated && lastRead?.id === id && !hasLifetime(lastRead.cookie);
      if (isIdle && handle !== null && !handle.deleted) engine.touch(handle);
      engine.close(id, own.context.request);
    }
  }

  /** Passes the stored session to `use`, or null. It is no use of the session. */
  read<Result>(id: SessionId, own: OwnState | null, use: (handle: SessionHandle | null) => Result): Pending<Result> {
    return this.#withSession(id, own, false, (handle, request) => {
      if (handle === null || !this.#rules.owns(handle.attributes, own?.req ?? null)) return use(null);
      if (!own?.isGenerated) this.#rules.engine().returned?.(handle);
      // The app gets the whole session, so its response may show any commit that is still on its way to a repository.
      return andThen(this.#rules.engine().safe(handle, request), ({ kind }) => {
        if (kind === 'unknown') throw new LimpetError('LIMPET_DEADLINE', unconfirmed);
        return use(handle.deleted || this.isExpired(handle) ? null : handle);
      });
    });
  }

  isExpired(handle: SessionHandle): boolean {
    return this.#rules.lifeOf === undefined && hasExpired(handle, Date.now());
  }

  /** Records a use of a session that is still as its request has `read` it. False if a `touch` would have to write more. */
  recordUse(own: OwnState, read: Base, expiry: WantedExpiry): boolean {
    const { handle } = own;
    const rules = this.#rules;
    if (handle === null || read.cells === null || own.isGenerated || own.isClosed) return false;
    if (handle.mark !== read.mark || handle.deleted || this.isExpired(handle)) return false;
    let isEmpty = true;
    for (const name of read.cells.keys()) isEmpty &&= !isAppData(name);
    if (changeExpiry(handle, expiry, rules.idle, isEmpty, rules.engine()).attributes.length > 0) return false;
    if (rules.labels(handle, own.sid, own.req).length > 0) return false;
    rules.engine().touch(handle);
    own.isUsed = true;
    return true;
  }

  /** `response` is stored with the change, for a retry. Throws LIMPET_SESSION_TOO_LARGE and LIMPET_SESSION_SCHEMA. */
  write(write: StoreWrite, response: Uint8Array | null): PendingVerdict {
    const rules = this.#rules;
    const { kind, id, own, generation } = write;
    const create = (request: RequestId): PendingVerdict => {
      const handle = rules.engine().create(id, request);
      if (own?.isClosed === false) own.handle = handle;
      return this.#sendChange(handle, request, write, response);
    };
    // An id that Limpet has just generated cannot be in use. One of the app's generator can.
    if (write.isNew && write.sid === id && own?.handle === null && !own.isClosed) return create(own.context.request);
    return this.#withSession(id, own, kind !== 'replace' && generation === undefined, (handle, request) => {
      if (
        generation !== undefined &&
        (handle === null || handle.deleted || generationOf(handle, write.sid) !== generation)
      ) {
        write.skipped?.('outdated');
        return safe;
      }
      if (handle === null || handle.deleted)
        return kind === 'replace' && (write.isNew || rules.createsAnyKey) ? create(request) : this.#afterEnd(write);
      if (!rules.owns(handle.attributes, own?.req ?? null)) {
        if (kind === 'replace') write.skipped?.('foreign');
        return safe;
      }
      assertReadable(handle);
      return kind === 'touch' && this.isExpired(handle) ? safe : this.#sendChange(handle, request, write, response);
    });
  }

  end(id: SessionId, own: OwnState | null): PendingVerdict {
    return this.#withSession(id, own, true, (handle, request) => {
      if (handle === null || !this.#rules.owns(handle.attributes, own?.req ?? null)) return safe;
      const engine = this.#rules.engine();
      // If another request has ended it, the response still waits for that tombstone.
      if (handle.deleted) return engine.safe(handle, request);
      const input = { ...emptyInput, destroy: true, keyed: own?.context.keyed ?? null, isFollowing: isLogged(own) };
      return andThen(engine.commit(handle, request, input), (verdict) => {
        if (own !== null && verdict.kind === 'safe') own.logged = 'request';
        return verdict.kind === 'gone' ? safe : verdict;
      });
    });
  }

  /** Adds a request's Idempotency-Key or its response to the request log, where no change has taken them along. */
  logRequest(own: OwnState, response: Uint8Array | null): PendingVerdict {
    const { handle, context, logged } = own;
    const keyed = keyOf(own, false);
    const isNeeded = logged === 'nothing' ? keyed !== null : logged === 'request' && response !== null;
    if (!isNeeded || handle === null || handle.deleted || handle.mark.version === 0) return safe;
    own.logged = response === null ? 'request' : 'response';
    const input = { ...emptyInput, answer: response, keyed, isFollowing: logged !== 'nothing' };
    return andThen(this.#rules.engine().commit(handle, context.request, input), (verdict) =>
      // The request's changes are stored in both cases. Only its response is not kept for a retry.
      verdict.kind === 'gone' || (verdict.kind === 'unwritable' && logged !== 'nothing') ? safe : verdict,
    );
  }

  /** Completes the write to a change, and has the engine commit that. */
  #sendChange(handle: SessionHandle, request: RequestId, write: StoreWrite, answer: Uint8Array | null): PendingVerdict {
    const engine = this.#rules.engine();
    const { own, carries } = write;
    const isNew = handle.mark.version === 0;
    const { change, hasValues, isDispensable } = this.#changeOf(handle, write);
    // The request that has created a session must not make it pass for one that came back.
    if (!isNew && !write.isByCreator) engine.touch(handle);
    if (own !== null) own.isUsed = true;
    if (change.set.size + change.remove.length === 0) return safe;
    const limits = currentRuntime()?.sizeLimits ?? sessionLimitsDefault;
    assertSessionFits(handle, change, limits);
    const bury = own?.replaces ?? null;
    const keyed = own && keyOf(own, hasValues || bury !== null);
    const input = {
      change,
      destroy: false,
      carries,
      answer,
      keyed,
      bury,
      isFollowing: isLogged(own),
      overwrites: true,
      isProvisional: write.isProvisional,
    };
    return andThen(engine.commit(handle, request, input), (verdict) => {
      if (verdict.kind === 'gone') return this.#afterEnd(write);
      if (isDispensable && keyed === null && isLackOfRoom(verdict)) return bury === null ? safe : this.end(bury, null);
      if (verdict.kind !== 'safe') return verdict;
      if (own !== null) {
        own.logged = answer === null ? 'request' : 'response';
        own.hasStoredKey ||= keyed !== null;
        own.replaces = null;
      }
      watchSize(handle, limits);
      warnOfCappedTimeout(handle);
      return verdict;
    });
  }

  /**
   * `hasValues`: it changes more than the cookie. `isDispensable`: the response is right without this change. It only prolongs the session,
   * or creates one with nothing but a cookie, which could be evicted at once.
   */
  #changeOf(
    handle: SessionHandle,
    write: StoreWrite,
  ): { readonly change: Change; readonly hasValues: boolean; readonly isDispensable: boolean } {
    const { attributes } = handle;
    // A write is committed once, so its map is completed in place.
    const set = write.set;
    const remove: string[] = [];
    let isEmpty = true;
    for (const name of set.keys()) isEmpty &&= !isAppData(name);
    for (const name of attributes.keys()) {
      if (isHiddenAttribute(name) || set.has(name)) continue;
      if (write.kind === 'replace' || write.kind === 'overwrite' || write.remove.includes(name)) remove.push(name);
      else isEmpty &&= !isAppData(name);
    }
    const hasValues = set.size + remove.length > 0;
    const schema = hasValues ? schemaAfterChange(handle) : undefined;
    if (schema !== undefined) set.set(schemaAttribute, schema);
    const expiry = changeExpiry(handle, write.expiry, this.#rules.idle, isEmpty, this.#rules.engine());
    const labels = this.#rules.labels(handle, write.sid, write.own?.req ?? null);
    for (const [name, value] of labels.length === 0 ? expiry.attributes : [...expiry.attributes, ...labels]) {
      if (value === null) remove.push(name);
      else set.set(name, value);
    }
    const isDispensable =
      handle.mark.version === 0 ? isEmpty && write.isNew && write.own !== null : !hasValues && !expiry.isSetting;
    return { change: { set, remove }, hasValues, isDispensable };
  }

  #afterEnd({ own, set, remove }: StoreWrite): Verdict {
    if (own === null) return this.#rules.afterEnd;
    own.hasEnded = true;
    return remove.length === 0 && ![...set.keys()].some(isAppData) ? safe : this.#rules.afterEnd;
  }

  /** A request keeps its own session open until it ends. With `mayReuse` its handle is not compared with the store again. */
  #withSession<Result>(
    id: SessionId,
    own: OwnState | null,
    mayReuse: boolean,
    act: (handle: SessionHandle | null, request: RequestId) => Pending<Result>,
  ): Pending<Result> {
    const engine = this.#rules.engine();
    if (own === null || own.isClosed) {
      const request = randomRequestId();
      engine.doubt?.(id);
      return closing(
        () => andThen(engine.open(id, request, undefined, isNoUse), (handle) => act(handle, request)),
        () => engine.close(id, request),
      );
    }
    const { context, handle } = own;
    if (mayReuse && handle?.mark.version) return act(handle, context.request);
    // Admission has checked the cache only for the session that the balancer has routed by.
    if (context.session !== id) engine.doubt?.(id);
    const opened = engine.open(id, context.request, context.waitLeftMs, isNoUse);
    const sinceMs = opened instanceof Promise ? performance.now() : null;
    if (opened instanceof Promise) markLoading(context, opened);
    return andThen(opened, (found) => {
      if (sinceMs !== null && context.waitLeftMs !== undefined) context.waitLeftMs -= performance.now() - sinceMs;
      own.hasEnded ||= found === null && handle !== null;
      own.handle = found;
      return act(found, context.request);
    });
  }
}

const unconfirmed = { what: 'an earlier change to the session has not been confirmed' };

function generationOf({ attributes }: SessionHandle, sid: string): unknown {
  const stored = attributes.get(generationAttribute);
  return (stored && (decode(stored) as { readonly generation?: unknown } | null))?.generation ?? sid;
}

/** The Idempotency-Key that a commit of the request stores. */
const keyOf = ({ context, hasStoredKey }: OwnSession, isChange: boolean): IdempotencyDigests | null =>
  isChange || hasStoredKey || !isRefusedByApp(context) ? context.keyed : null;

const isLogged = (own: OwnSession | null): boolean => own !== null && own.logged !== 'nothing';

const isLackOfRoom = ({ kind }: Verdict): boolean => kind === 'full' || kind === 'unwritable' || kind === 'rejected';

function closing<Result>(work: () => Pending<Result>, close: () => void): Pending<Result> {
  let result: Pending<Result> | undefined;
  try {
    result = work();
    return result instanceof Promise ? result.finally(close) : result;
  } finally {
    if (!(result instanceof Promise)) close();
  }
}
