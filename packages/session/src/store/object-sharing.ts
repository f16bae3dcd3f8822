import type { CarriedRequest, SessionId } from '@limpet/core';
import { setImmediate } from '../engine/deferral.ts';
import type { Verdict } from '../engine/engine.ts';
import { type Base, baseOf, type Differences, markRead, readOf } from './base.ts';
import type { StoreCallback } from './pending.ts';
import { type SharedSession, SharedValues } from './shared-values.ts';
import type { RequestStore, StoreRequest } from './store-request.ts';
import { type StoredSession, showSession } from './stored-session.ts';
import type { Cell } from './values.ts';

/** How many earlier objects of a session stay watched, besides the newest result of `get`. */
const earlierObjectsMax = 8;

type Found = StoreCallback<StoredSession | null>;
/** Like `set`, if one of the app's values has changed. */
type SaveValues = (request: StoreRequest | null, session: unknown, base: Base) => void;

/** What a write means for the other users of a session's objects. */
interface SharedWrite {
  /** The other requests whose changes it may contain. */
  readonly carries: readonly CarriedRequest[];
  settle(verdict: Verdict): void;
}

/**
 * All that a store does differently if it imitates the memory store of @fastify/session. That gives every request of a session the same
 * objects, so an assignment to one needs no `set`. Such an object is _watched_ here: it is compared with its base, and saved if it differs.
 */
export class ObjectSharing {
  readonly #store: RequestStore;
  readonly #saveValues: SaveValues;
  readonly #sessions = new SharedValues((session) => this.#saveUnused(session));

  constructor(store: RequestStore, saveValues: SaveValues) {
    this.#store = store;
    this.#saveValues = saveValues;
  }

  /** Before a `get`, whose result must show what the app has assigned without a `set`. */
  saveAssignments(id: SessionId): void {
    for (const object of this.#sessions.peek(id)?.stored ?? []) object.save();
  }

  /** Returns the session's shared objects, and counts the request among those that may change them. */
  join(request: StoreRequest | null, id: SessionId, sid: string): SharedSession {
    const shared = this.#sessions.of(id, sid);
    request?.share(shared);
    return shared;
  }

  /**
   * A request gets the very session object that it has saved, so an edit of the result is an edit of `request.session`. If somebody else has
   * changed the session since, the request gets `shown`.
   */
  savedObjectOr(shown: StoredSession, request: StoreRequest | null): StoredSession {
    const own = request?.session;
    const read = readOf(shown);
    const saved = baseOf(own)?.cells;
    if (!saved || !read?.shared?.stored.some(({ session }) => session === own)) return shown;
    if (saved.size !== read.cells?.size || [...saved].some(([name, cell]) => read.cells?.get(name) !== cell))
      return shown;
    markRead(own, read);
    return own as StoredSession;
  }

  /** Wraps the callback of a `get`, so that its result is watched. */
  watchResult(request: StoreRequest | null, callback: Found): Found {
    return (error, session) => {
      const read = readOf(session);
      const shared = read?.shared;
      const isWatched = baseOf(session) !== undefined;
      if (read === undefined || shared === undefined || isWatched) return callback(error, session);
      const base = { ...read };
      const object = { request, session, save: () => this.#saveValues(request, session, base) };
      const save = (): unknown => shared.stored.includes(object) && object.save();
      shared.stored = [...shared.stored.slice(-earlierObjectsMax), object];
      callback(error, session);
      save();
      // For a caller that has awaited the result.
      if (request === null) setImmediate(save);
    };
  }

  /** The object of a `set` is watched in place of all earlier ones. */
  watchSaved(request: StoreRequest | null, session: StoredSession, base: Base): void {
    if (base.shared === undefined) return;
    base.shared.stored = [{ request, session, save: () => this.#saveValues(request, session, base) }];
    request?.share(base.shared);
  }

  /** The session ends. Who still has its objects no longer shares them with later readers. */
  drop(id: SessionId): void {
    this.#sessions.drop(id);
  }

  /** The object with this base is written whole, so sharing begins anew with its values. */
  restart(base: Base): void {
    this.#sessions.drop(base.id);
    base.shared = this.#sessions.of(base.id, base.sid);
  }

  /** `stored`: the cells that the write sets. Later readers get their objects once it has succeeded. */
  beginWrite(
    request: StoreRequest | null,
    { id, sid, shared }: Base,
    stored: ReadonlyMap<string, Cell>,
    { removed, isInPlace }: Differences,
  ): SharedWrite {
    // A change in place may be that of any request that has the object. Such a request must not run again, and fails with this one.
    const others = isInPlace ? [...(shared?.running ?? [])].filter((other) => other !== request) : [];
    const carries = others.map(({ context }) => ({ request: context.request, keyed: context.keyed }));
    const settle = (verdict: Verdict): void => {
      if (verdict.kind === 'safe') {
        if (stored.size + removed.length > 0) this.#sessions.saved(id, sid, stored, removed);
        return;
      }
      if (isInPlace) this.#sessions.drop(id);
      for (const other of others) other.calls.failed(id, verdict, false);
    };
    return { carries, settle };
  }

  /** Stores the changes in place that no request has saved. */
  #saveUnused(shared: SharedSession): void {
    const { id, sid, cells } = shared;
    const base = { store: this.#store, id, sid, mark: null, cells: new Map(cells), cookie: null, shared };
    this.#saveValues(null, showSession(cells, null, this.#store.rules.values), base);
  }
}
