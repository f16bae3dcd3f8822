import type { SessionId } from '@limpet/core';
import type { CachedSession } from './cached-session.ts';

export interface SessionCacheLimits {
  readonly sessions: number;
  readonly bytes: number;
}

/** How many are looked at to make room for one: those in use, or not written yet, stay. */
const lookedAtMax = 100;
/** Sessions let go in one turn, so that it never blocks the loop for long. */
const sweptMax = 2_000;

/** The sessions in this process's memory, those used last at the end. Whoever was not used for longest makes room. */
export class SessionCache {
  readonly #limits: SessionCacheLimits;
  readonly #byId = new Map<SessionId, CachedSession>();
  readonly #byName = new Map<string, CachedSession>();
  #bytes = 0;
  #living = 0;

  constructor(limits: SessionCacheLimits) {
    this.#limits = limits;
  }

  /** Tombstones left out. */
  get living(): number {
    return this.#living;
  }
  get bytes(): number {
    return this.#bytes;
  }
  /** Nothing more could go to make room. */
  get isFull(): boolean {
    return this.#byId.size >= this.#limits.sessions || this.#bytes >= this.#limits.bytes;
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

  /** Takes it in, or notes that it was used or has changed. */
  put(session: CachedSession): void {
    this.#byId.delete(session.id);
    this.#byId.set(session.id, session);
    this.#byName.set(session.name, session);
    this.#bytes += session.bytes - session.weight;
    session.weight = session.bytes;
    this.#count(session, !session.deleted);
    if (this.isFull) this.#makeRoom();
  }

  drop(session: CachedSession): void {
    if (!this.#byId.delete(session.id)) return;
    this.#byName.delete(session.name);
    this.#bytes -= session.weight;
    session.weight = 0;
    this.#count(session, false);
  }

  /** Lets go what was not used for so long that it is over: it stands at the beginning, but for sessions with a longer life than others. */
  dropOver(isOver: (session: CachedSession) => boolean): void {
    let looked = 0;
    for (const session of this.#byId.values()) {
      if (looked >= sweptMax) return;
      looked += 1;
      if (isOver(session)) this.drop(session);
    }
  }

  #count(session: CachedSession, isLiving: boolean): void {
    if (session.isCounted !== isLiving) this.#living += isLiving ? 1 : -1;
    session.isCounted = isLiving;
  }

  #makeRoom(): void {
    let looked = 0;
    for (const session of this.#byId.values()) {
      if (!this.isFull || looked >= lookedAtMax) return;
      looked += 1;
      if (session.running.size === 0 && !session.isUnwritten) this.drop(session);
    }
  }
}
