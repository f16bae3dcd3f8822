import { excessBytes, mayBorrow, type SessionId } from '@limpet/core';
import { keyOfId } from '../files/entries.ts';
import type { EvictionCandidate } from '../files/session-index.ts';
import type { SessionLog } from '../files/session-log.ts';
import type { PrimarySessions } from './primary-sessions.ts';

/** One commit ends at most this many sessions, which takes a few milliseconds. */
const evictionsMax = 256;
/** New sessions that are queued between two searches of the index. */
const createdMax = 1_024;

/** Compares two workers' numbers of sessions that never came back. Among the newest few are visitors who are about to sign in. */
const isFarMore = (one: number, other: number): boolean => one > 2 * other + 16;

/**
 * Ends sessions without a lifetime of their own when a limit is reached: first those that never came back, which is what crawlers leave,
 * then the longest unused. The index has no order by use, so it is searched for many at a time.
 */
export class Eviction {
  readonly #log: SessionLog;
  readonly #sessions: PrimarySessions;
  /** The next to go is last in both. */
  #unreturned: EvictionCandidate[] = [];
  #returned: EvictionCandidate[] = [];
  /** No session that never came back is missing in `#unreturned`. Only then may one be ended that did. */
  #hasAllUnreturned = false;
  /** The sessions that this worker has evicted. */
  count = 0;

  constructor(log: SessionLog, sessions: PrimarySessions) {
    this.#log = log;
    this.#sessions = sessions;
  }

  /** An evictable session has been created. */
  created(id: SessionId): void {
    if (this.#unreturned.length >= createdMax) this.#hasAllUnreturned = false;
    const entry = this.#hasAllUnreturned ? this.#log.find(id) : null;
    if (entry !== null) this.#unreturned.unshift({ key: keyOfId(id), touchedAt: entry.touchedAt });
  }

  /** Sessions have come from another log. */
  reset(): void {
    this.#hasAllUnreturned = false;
    this.#returned = [];
  }

  /** If another program fills the file system, or deleted files do until they are restored, ending sessions does not help. */
  isFutile(hasFileRoom: boolean): boolean {
    return !this.#log.room.isBudget && (!hasFileRoom || this.#log.maintenance.isRestoring);
  }

  /**
   * Whether another worker should make the room for a new session. All workers share the budget, but each can end only its own sessions.
   * One that made all the room would end its users while the others keep their crawlers.
   */
  isLeftToAnother(addedBytes: number): boolean {
    const log = this.#log;
    const hasFarMore = log.evictableElsewhere.some(({ unreturned }) => isFarMore(unreturned, log.own.unreturned));
    return hasFarMore && mayBorrow(log.room.usage, addedBytes);
  }

  /** In every turn: makes the room that other members have left to this one, or cannot make. */
  evictForOthers(isMember: (name: string) => boolean, sparesReturned: boolean): void {
    const log = this.#log;
    if (log.own.evictable === 0) return;
    const others = log.evictableElsewhere;
    const evictWhile = (isDue: () => boolean, isSparing: boolean): void => {
      if (isDue() && !this.isFutile(log.room.has('new', 0))) this.evictUntil(() => !isDue(), isSparing);
    };
    const hasFarMore = (): boolean =>
      others.some(({ name, unreturned }) => isMember(name) && isFarMore(log.own.unreturned, unreturned));
    evictWhile(() => hasFarMore() && excessBytes(log.room.usage, 'new', 1) > 0, true);
    // While the log of an ended worker is left, a member without sessions to end may still get some.
    if (others.every(({ name }) => isMember(name)) && others.some(({ evictable }) => evictable === 0))
      evictWhile(() => !mayBorrow(log.room.usage, 1), sparesReturned);
  }

  /** Ends sessions until there is room, or none is left to end. */
  evictUntil(hasRoom: () => boolean, sparesReturned = false): void {
    let [evicted, hasSearched] = [0, false];
    const running: EvictionCandidate[] = [];
    while (evicted < evictionsMax && this.#log.own.evictable > 0 && !hasRoom()) {
      if (sparesReturned && this.#hasAllUnreturned && this.#unreturned.length === 0) break;
      const candidate = this.#unreturned.pop() ?? (this.#hasAllUnreturned ? this.#returned.pop() : undefined);
      if (candidate === undefined) {
        if (hasSearched) break;
        this.#search();
        [hasSearched, running.length] = [true, 0];
        continue;
      }
      const entry = this.#log.findByKey(candidate.key);
      if (!entry?.isEvictable || !this.#log.isOwn(entry)) continue;
      if (entry.hasReturned && entry.touchedAt !== candidate.touchedAt) continue;
      if (this.#sessions.evict(candidate.key, entry)) evicted += 1;
      else if (!entry.hasReturned) running.push(candidate);
    }
    // The first requests of these sessions still run. The sessions are evicted before any session that has come back.
    this.#unreturned.push(...running.reverse());
    this.count += evicted;
  }

  #search(): void {
    const { sessions, isAll } = this.#log.findEvictable(false);
    this.#unreturned = sessions;
    this.#hasAllUnreturned = isAll;
    this.#returned = isAll ? this.#log.findEvictable(true).sessions : [];
  }
}
