import { excessBytes, mayBorrow, type SessionId } from '@limpet/core';
import { keyOfId } from '../files/entries.ts';
import { type EvictionClass, evictionClasses, evictionClassOf } from '../files/record-head.ts';
import type { EvictionCandidate } from '../files/session-index.ts';
import type { SessionLog } from '../files/session-log.ts';
import type { SessionUpkeep } from './session-upkeep.ts';

/** One commit ends at most this many sessions, which takes a few milliseconds. */
const evictionsMax = 256;
/** New sessions that are queued between two searches of the index. */
const createdMax = 1_024;

/** Compares two workers' numbers of sessions that never came back. Among the newest few are visitors who are about to sign in. */
const isFarMore = (one: number, other: number): boolean => one > 2 * other + 16;

/** Sessions of one class that are to be evicted. */
interface EvictionQueue {
  /** The next to go is last. */
  sessions: EvictionCandidate[];
  /** No session of the class is missing. Only then may one of a later class be ended. */
  isAll: boolean;
}

const unknownQueue = (): EvictionQueue => ({ sessions: [], isAll: false });

/**
 * Ends sessions when a limit is reached: class by class (`evictionClasses`), and in each the longest unused first. The index has no order by
 * use, so it is searched for many at a time.
 */
export class Eviction {
  readonly #log: SessionLog;
  readonly #upkeep: SessionUpkeep;
  readonly #queues: Record<EvictionClass, EvictionQueue> = {
    unreturned: unknownQueue(),
    returned: unknownQueue(),
  };
  /** The sessions that this worker has evicted. */
  count = 0;

  constructor(log: SessionLog, upkeep: SessionUpkeep) {
    this.#log = log;
    this.#upkeep = upkeep;
  }

  /** A session has been created. */
  created(id: SessionId): void {
    const entry = this.#queues.unreturned.isAll ? this.#log.find(id) : null;
    const evictionClass = entry && evictionClassOf(entry);
    if (entry === null || evictionClass === null) return;
    const queue = this.#queues[evictionClass];
    if (queue.sessions.length >= createdMax) queue.isAll = false;
    if (queue.isAll) queue.sessions.unshift({ key: keyOfId(id), touchedAt: entry.touchedAt });
  }

  /** Sessions have come from another log. */
  reset(): void {
    this.#queues.unreturned.isAll = false;
    this.#queues.returned = unknownQueue();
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

  /**
   * In every turn: makes the room that other members have left to this one, or cannot make. `isTakingOver`: sessions of this worker are still
   * in other logs.
   */
  evictForOthers(isMember: (name: string) => boolean, sparesReturned: boolean, isTakingOver: boolean): void {
    const log = this.#log;
    if (log.own.evictable === 0) return;
    const others = log.evictableElsewhere;
    const evictWhile = (isDue: () => boolean, isSparing: boolean): void => {
      if (isDue() && !this.isFutile(log.room.has('new', 0))) this.evictUntil(() => !isDue(), isSparing);
    };
    const hasFarMore = (): boolean =>
      others.some(({ name, unreturned }) => isMember(name) && isFarMore(log.own.unreturned, unreturned));
    evictWhile(() => hasFarMore() && excessBytes(log.room.usage, 'new', 1) > 0, true);
    // Another member cannot end those, although its log counts them, and a full log slows their takeover.
    if (isTakingOver) evictWhile(() => !mayBorrow(log.room.usage, 1), true);
    // While the log of an ended worker is left, a member without sessions to end may still get some.
    if (others.every(({ name }) => isMember(name)) && others.some(({ evictable }) => evictable === 0))
      evictWhile(() => !mayBorrow(log.room.usage, 1), sparesReturned);
  }

  /** Ends sessions until there is room, or none is left to end. */
  evictUntil(hasRoom: () => boolean, sparesReturned = false): void {
    const countMax = this.count + evictionsMax;
    const isDue = (): boolean => this.count < countMax && this.#log.own.evictable > 0 && !hasRoom();
    for (const evictionClass of evictionClasses) {
      if (evictionClass === 'returned' && sparesReturned) return;
      if (!this.#evictClass(evictionClass, isDue)) return;
    }
    // A session that has lost its lifetime is in no queue.
    if (isDue()) this.reset();
  }

  /** Searches the index once at most. Returns true if the class has no session left that could be ended now. */
  #evictClass(evictionClass: EvictionClass, isDue: () => boolean): boolean {
    let queue = this.#queues[evictionClass];
    // Sessions enter the last class as they return, so its queue may always lack some.
    let maySearch = !queue.isAll || evictionClass === 'returned';
    let running: EvictionCandidate[] = [];
    while (isDue() && (queue.sessions.length > 0 || maySearch)) {
      const candidate = queue.sessions.pop();
      if (candidate === undefined) {
        queue = this.#log.findEvictable(evictionClass);
        this.#queues[evictionClass] = queue;
        [maySearch, running] = [false, []];
        continue;
      }
      const entry = this.#log.findByKey(candidate.key);
      if (entry === null || evictionClassOf(entry) !== evictionClass || !this.#log.isOwn(entry)) continue;
      if (entry.hasReturned && entry.touchedAt !== candidate.touchedAt) continue;
      if (this.#upkeep.evict(candidate.key, entry)) this.count += 1;
      else if (!entry.hasReturned) running.push(candidate);
    }
    const isExhausted = queue.isAll && queue.sessions.length === 0;
    // The first requests of these sessions still run. The sessions keep their places for the next time.
    queue.sessions.push(...running.reverse());
    return isExhausted;
  }
}
