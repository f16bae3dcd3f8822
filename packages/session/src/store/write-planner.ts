import type { Encoded, SessionId } from '@limpet/core';
import type { Verdict } from '../engine/engine.ts';
import { warnOnce } from '../engine/request-errors.ts';
import { advanceBase, type Base, baseOf, setBase } from './base.ts';
import { type WantedExpiry, wantExpiry } from './expiry.ts';
import type { ObjectSharing } from './object-sharing.ts';
import { isAppCopy, isOfFastify, requestIn } from './session-objects.ts';
import type { OwnSession, StoreWrite } from './store-commits.ts';
import type { RequestStore, StoreRequest } from './store-request.ts';
import { generationAttribute, isAppData, type StoredSession, storeCells } from './stored-session.ts';

/** How many ids are remembered that were generated outside a request and may never be saved. */
const unsavedMax = 1_000;

const none: readonly never[] = [];

/**
 * Turns the app's session objects into writes, by comparing each with its `Base`. A _cell_ is one attribute with its encoded bytes, and
 * the base has the cells from which the object was made. `own` is the session if it is the request's own.
 *
 * A plan is made once and must then run, because planning moves the object's base on to the planned values. So a second `set` builds on the
 * first while that is under way. If the write fails, its `settle` moves the base back.
 */
export class WritePlanner {
  readonly #store: RequestStore;
  readonly #sharing: ObjectSharing | null;
  /** The ids of `expectNew`, oldest first. */
  readonly #unsaved = new Set<SessionId>();

  constructor(store: RequestStore, sharing: ObjectSharing | null) {
    this.#store = store;
    this.#sharing = sharing;
  }

  /** The id was generated outside a request, so its first `set` creates a new session. */
  expectNew(id: SessionId): void {
    const [oldest = id] = this.#unsaved;
    if (this.#unsaved.size >= unsavedMax) this.#unsaved.delete(oldest);
    this.#unsaved.add(id);
  }

  planSet(request: StoreRequest | null, session: StoredSession, base: Base): StoreWrite {
    // As in a memory store, the later of two objects that one request sets stays whole.
    const followsOtherObject = request?.hasOverwritten(base.id) === true;
    request?.noteWrite('set', base.id, session);
    return this.#advance(request, session, base, followsOtherObject);
  }

  /** Like `planSet`, but null unless one of the app's values has changed. */
  planValues(request: StoreRequest | null, session: unknown, base: Base): StoreWrite | null {
    const { cells, cookie } = base;
    const write = this.#advance(request, session as StoredSession, base, false);
    if (write.remove.length > 0 || [...write.set.keys()].some(isAppData)) return write;
    // This plan never runs, so it is never settled. The middleware's own `set` must still find a new cookie or generation.
    base.cells = cells;
    base.cookie = cookie;
    return null;
  }

  planTouch(request: StoreRequest | null, id: SessionId, sid: string, session: StoredSession): StoreWrite {
    const base = baseOf(session);
    const own = request?.ownOf(id) ?? null;
    const expiry = this.expiryOf(session, sid, own !== null && base?.id === id ? base.cookie : null, own);
    request?.noteWrite('touch', id, session);
    return {
      kind: 'touch',
      id,
      sid,
      own,
      isNew: false,
      isByCreator: request?.hasGenerated(id) === true,
      isProvisional: false,
      set: new Map(),
      remove: none,
      expiry,
      carries: none,
      generation: undefined,
      skipped: undefined,
      settle: undefined,
    };
  }

  /**
   * What a session object is compared with to find its changes. That is one of three: the base that the object is known to have, the
   * request's last read, or an empty base, with which the object replaces the session. A middleware's object keeps the result as its base.
   */
  baseFor(request: StoreRequest | null, id: SessionId, sid: string, session: unknown): Base {
    const known = baseOf(session);
    if (known !== undefined && this.#mayBuildOn(known, request, id)) return known;
    const isOfMiddleware = known === undefined && requestIn(session) !== undefined;
    const lastRead = isOfMiddleware ? this.#lastReadFor(request, id, session as object) : null;
    const base = lastRead ?? { store: this.#store, id, sid, mark: null, cells: null, cookie: null, shared: undefined };
    // The next `set` of this object builds on this one, unless the object is the app's own or that of another session.
    if (isOfMiddleware || (known?.store === this.#store && known.id === id)) setBase(session, base);
    else if (known === undefined && isOfFastify(session)) warnOnce('LIMPET_STORE_UNMERGED', unmerged);
    return base;
  }

  /** Whether the base is of this session, and the request has neither destroyed the session nor begun it anew. */
  #mayBuildOn(base: Base, request: StoreRequest | null, id: SessionId): boolean {
    return base.store === this.#store && base.id === id && !request?.hasDestroyed(id) && !request?.isUnsaved(id);
  }

  /** Where Limpet does not see the middleware make its object, that was made from the request's latest read. */
  #lastReadFor(request: StoreRequest | null, id: SessionId, session: object): Base | null {
    if (request === null || requestIn(session) !== request.req) return null;
    const { lastRead } = request;
    if (lastRead === null || !this.#mayBuildOn(lastRead, request, id)) return null;
    // A store that shares its objects saves the middleware's by itself. If a copy moved that one's base, this would undo the copy's write.
    return this.#sharing !== null && isAppCopy(session) ? { ...lastRead } : lastRead;
  }

  /** Finds what a `set` has to store, and moves the base on to that. `isWhole`: it also stores the attributes that have not changed. */
  #advance(request: StoreRequest | null, session: StoredSession, base: Base, isWhole: boolean): StoreWrite {
    const { id, sid } = base;
    const own = request?.ownOf(id) ?? null;
    const kind = base.cells === null ? 'replace' : isWhole ? 'overwrite' : 'merge';
    // The write is meant for the generation that the object was read from, so this comes before the base moves.
    const generation = (base.cells?.get(generationAttribute)?.value as { generation?: unknown } | null)?.generation;
    const cells = storeCells(session, this.#store.rules.values, base.cells);
    const expiry = this.expiryOf(session, sid, kind === 'merge' ? base.cookie : 'unread', own);
    const differences = advanceBase(base, cells, expiry.cookie);
    const stored = kind === 'merge' ? differences.changed : cells;
    const set = new Map<string, Encoded>();
    for (const [name, { bytes }] of stored) set.set(name, bytes);

    if (kind !== 'merge') this.#sharing?.restart(base);
    const sharedWrite = this.#sharing?.beginWrite(request, base, stored, differences);
    const settle = (verdict: Verdict): void => {
      if (verdict.kind !== 'safe') differences.undo();
      sharedWrite?.settle(verdict);
    };

    // An id is new for one write only, so `delete` both tests and uses it up.
    const isNew = kind === 'replace' && (request?.isUnsaved(id) || this.#unsaved.delete(id));
    const isByCreator = request?.hasGenerated(id) === true;
    const isProvisional = isByCreator && request.isFirstVisit;
    return {
      kind,
      id,
      sid,
      own,
      isNew,
      isByCreator,
      isProvisional,
      set,
      remove: differences.removed,
      expiry,
      carries: sharedWrite?.carries ?? none,
      settle,
      generation,
      skipped: undefined,
    };
  }

  expiryOf(session: StoredSession, sid: string, read: WantedExpiry['read'], own: OwnSession | null): WantedExpiry {
    return wantExpiry(
      session?.cookie,
      read,
      own !== null,
      this.#store.rules.lifeOf?.(session, sid) ?? null,
      Date.now(),
    );
  }
}

const unmerged =
  "Limpet cannot match the sessions of this @fastify/session with their requests, so parallel requests may overwrite each other's changes: use an earlier @fastify/session, or a later Limpet";
