import type { CarriedRequest, SessionId } from '@limpet/core';
import type { Verdict } from '../engine/engine.ts';
import { warnOnce } from '../engine/request-errors.ts';
import type { Cell } from './values.ts';

/** A request that has the objects of a session. */
export interface SharingRequest {
  readonly context: CarriedRequest;
  readonly calls: { failed(id: SessionId, verdict: Verdict, isTold: boolean): void };
}

/** An object of the app whose assignments take effect without a `set`. */
export interface StoredObject {
  readonly request: SharingRequest | null;
  readonly session: unknown;
  /** Stores what the app has assigned since the last call. */
  save(): void;
}

/** The objects of one session that its readers in this process share. */
export interface SharedSession {
  readonly id: SessionId;
  readonly sid: string;
  readonly cells: Map<string, Cell>;
  /** The requests that may be changing them. */
  readonly running: Set<SharingRequest>;
  /** The memory store would keep the object of the latest `set`, and give it to each `get`. These stand for it. */
  stored: readonly StoredObject[];
}

/** The objects of an unused session are compared and released after one to two of these intervals. */
const rotateEveryMs = 5_000;

/**
 * The memory store of @fastify/session keeps the app's objects, so all requests of a session change the same ones, and need not save them.
 * Here they are shared for as long as anybody has them.
 */
export class SharedValues {
  #young = new Map<SessionId, SharedSession>();
  #old = new Map<SessionId, SharedSession>();
  /** A socket may keep its session for hours. */
  readonly #released = new Map<SessionId, WeakRef<SharedSession>>();
  readonly #save: (session: SharedSession) => void;
  #timer: NodeJS.Timeout | null = null;

  /** `save` stores the changes in place that no request has saved. */
  constructor(save: (session: SharedSession) => void) {
    this.#save = save;
  }

  peek(id: SessionId): SharedSession | undefined {
    return this.#young.get(id) ?? this.#old.get(id) ?? this.#released.get(id)?.deref();
  }

  /** Counts as a use. */
  of(id: SessionId, sid: string): SharedSession {
    const young = this.#young.get(id);
    if (young !== undefined) return young;
    const session = this.peek(id) ?? { id, sid, cells: new Map(), running: new Set(), stored: [] };
    this.#remove(id);
    this.#young.set(id, session);
    this.#timer ??= setTimeout(() => this.#rotate(), rotateEveryMs).unref();
    return session;
  }

  /** The cells are stored, and later readers get their objects. */
  saved(id: SessionId, sid: string, cells: ReadonlyMap<string, Cell>, removed: readonly string[]): void {
    const shared = this.of(id, sid).cells;
    for (const name of removed) shared.delete(name);
    for (const [name, cell] of cells) {
      // Shared, the instance would work until the first restart, and hide the fault from the app's tests.
      if (cell.isConverted) {
        shared.delete(name);
        const what = `session attribute ${JSON.stringify(name)} holds a class instance or a function, and comes back as its JSON`;
        warnOnce('LIMPET_NOT_COPYABLE', `${what}: store plain data, or start with --adopt-sessions off`);
      } else shared.set(name, cell);
    }
  }

  /** The next reader gets the stored values. */
  drop(id: SessionId): void {
    const session = this.peek(id);
    if (session !== undefined) session.stored = [];
    this.#remove(id);
  }

  #remove(id: SessionId): void {
    this.#young.delete(id);
    this.#old.delete(id);
    this.#released.delete(id);
  }

  #rotate(): void {
    const unused = [...this.#old.values()];
    [this.#old, this.#young, this.#timer] = [this.#young, new Map(), null];
    for (const [id, session] of this.#released) if (session.deref() === undefined) this.#released.delete(id);
    for (const session of unused) {
      this.#released.set(session.id, new WeakRef(session));
      for (const object of session.stored) object.save();
      if (session.running.size === 0) this.#save(session);
    }
    if (this.#old.size > 0) this.#timer ??= setTimeout(() => this.#rotate(), rotateEveryMs).unref();
  }
}
