import type { SessionId } from '@limpet/core';
import type { CachedSession } from './cached-session.ts';

export interface SessionCacheLimits {
  readonly sessions: number;
  readonly bytes: number;
}

/** How many sessions one eviction examines. Those in use or with pending writes are skipped. */
const examinedMax = 100;
/** How many sessions one sweep examines, so that it does not block the event loop. */
const sweptMax = 2_000;

/** An LRU cache of sessions. The most recently used is last. */
export class SessionCache {
  readonly #limits: SessionCacheLimits;
  readonly #byId = new Map<SessionId, CachedSession>();
  readonly #byName = new Map<string, CachedSession>();
  bytes = 0;
  /** The number of sessions without tombstones. */
  living = 0;

  constructor(limits: SessionCacheLimits) {
    this.#limits = limits;
  }

  /** True after `put` only if nothing more could be evicted. */
  get isFull(): boolean {
    return this.#byId.size >= this.#limits.sessions || this.bytes >= this.#limits.bytes;
  }

  get(id: SessionId): CachedSession | undefined {
    return this.#byId.get(id);
  }

  named(name: string): CachedSession | undefined {
    return this.#byName.get(name);
  }

  all(): IterableIterator<CachedSession> {
    return this.#byId.values();
  }

  /** Adds the session, or updates its size and its LRU position. */
  put(session: CachedSession): void {
    const known = this.#byId.get(session.id);
    // A request may still have the tombstone of a session that has been created again.
    if (known !== undefined && known !== session) {
      if (session.deleted) return;
      this.drop(known);
    }
    this.#byId.delete(session.id);
    this.#byId.set(session.id, session);
    this.#byName.set(session.name, session);
    this.bytes += session.bytes - session.weight;
    session.weight = session.bytes;
    this.#count(session, !session.deleted);
    if (this.isFull) this.#makeRoom();
  }

  drop(session: CachedSession): void {
    if (this.#byId.get(session.id) !== session) return;
    this.#byId.delete(session.id);
    this.#byName.delete(session.name);
    this.bytes -= session.weight;
    session.weight = 0;
    this.#count(session, false);
  }

  /** Drops expired sessions. They are near the front, mixed with sessions that have a longer idle timeout. */
  dropOver(isOver: (session: CachedSession) => boolean): void {
    let examined = 0;
    for (const session of this.#byId.values()) {
      if (examined >= sweptMax) return;
      examined += 1;
      if (isOver(session)) this.drop(session);
    }
  }

  #count(session: CachedSession, isLiving: boolean): void {
    if (session.isCounted !== isLiving) this.living += isLiving ? 1 : -1;
    session.isCounted = isLiving;
  }

  #makeRoom(): void {
    let examined = 0;
    for (const session of this.#byId.values()) {
      if (!this.isFull || examined >= examinedMax) return;
      examined += 1;
      if (session.running.size === 0 && !session.isUnwritten) this.drop(session);
    }
  }
}
