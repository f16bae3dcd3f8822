import { type RequestId, type SessionId, TransientMap, type View, type WorkingRecord } from '@limpet/core';
import type { ForwardedVersions } from '../rules/ownership.ts';
import { turnMs } from './background-limits.ts';

/** A session in use: one object for all requests on it. */
export interface LiveSession {
  readonly record: WorkingRecord;
  /** The requests that have it open. */
  readonly running: RequestId[];
  /** The view in which it was last checked that no other worker has changed it. */
  seen: View | null;
  /**
   * This worker's log has no record on which a change or a use could build, so the whole session is written first. That is so if its newest
   * record is in another worker's log, if it has ended in memory only, or if other workers may have forgotten it.
   */
  needsWholeWrite: boolean;
  /** The versions that this worker has made from the changes that a former primary has forwarded. */
  taken: ForwardedVersions | null;
  /** The last use that the log has. */
  loggedUseAt: number;
  /** Added to the idle timeout, because a former primary may have died before it logged the last use. */
  graceMs: number;
  /** Evicted when its last request ends, because too many sessions entered the cache at the same time. */
  isTransient: boolean;
  /** The log is known to say that its user has come back, if eviction depends on that. */
  hasReturned: boolean;
}

const generationSessionsMax = 5_000;
const generationBytesMax = 16 * 1024 * 1024;

/**
 * The sessions in use, and a cache of those used lately. All others are in the log only. Two generations take the place of an LRU list,
 * so that a request on a cached session changes no table.
 */
export class LiveSessions {
  #young = new Map<SessionId, LiveSession>();
  #old = new Map<SessionId, LiveSession>();
  #youngBytes = 0;
  /** Kept apart, because they would make V8 rebuild the large table of `#young` again and again. */
  readonly #transient = new TransientMap<SessionId, LiveSession>();

  /** Whether `rotate` is due. */
  get isFull(): boolean {
    return this.#young.size >= generationSessionsMax || this.#youngBytes >= generationBytesMax;
  }

  *[Symbol.iterator](): Generator<LiveSession> {
    yield* this.#young.values();
    yield* this.#old.values();
    yield* this.#transient.values();
  }

  /** Counts as a use. */
  get(id: SessionId): LiveSession | undefined {
    const young = this.#young.get(id);
    if (young !== undefined) return young;
    const old = this.#old.get(id);
    return old === undefined ? this.#transient.get(id) : this.add(old);
  }

  peek(id: SessionId): LiveSession | undefined {
    return this.#young.get(id) ?? this.#old.get(id) ?? this.#transient.get(id);
  }

  add(session: LiveSession): LiveSession {
    const { id, bytes, responseBytes } = session.record;
    this.delete(id);
    if (session.isTransient) this.#transient.set(id, session);
    else {
      this.#young.set(id, session);
      this.grown(bytes + responseBytes);
    }
    return session;
  }

  grown(bytes: number): void {
    this.#youngBytes += Math.max(0, bytes);
  }

  delete(id: SessionId): void {
    if (!this.#transient.delete(id) && !this.#young.delete(id)) this.#old.delete(id);
  }

  /**
   * Evicts and returns up to `max` sessions that were not used since the last rotation and have no running request. A shorter result means
   * that all of them are gone, and the generations have rotated.
   */
  rotate(max: number): readonly LiveSession[] {
    const dropped: LiveSession[] = [];
    for (const [id, session] of this.#old) {
      if (dropped.length === max) break;
      this.#old.delete(id);
      if (session.running.length === 0) dropped.push(session);
      else this.#young.set(id, session);
    }
    if (dropped.length === max) return dropped;
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngBytes = 0;
    return dropped;
  }

  /** Caches the transient sessions that no request has closed, so that they are evicted like all others. */
  keepIdleTransients(): void {
    for (const session of this.#transient.values()) {
      if (session.running.length > 0) continue;
      session.isTransient = false;
      this.add(session);
    }
  }
}

export function beginRequest({ running }: LiveSession, request: RequestId): void {
  if (!running.includes(request)) running.push(request);
}

/** True when it was the last request on the session. */
export function endRequest({ running, record }: LiveSession, request: RequestId): boolean {
  const at = running.indexOf(request);
  if (at < 0) return false;
  const last = running.pop() ?? request;
  if (at < running.length) running[at] = last;
  if (running.length > 0) return false;
  // The next request decodes the attributes again, so that it sees no change that was not committed.
  record.live = null;
  return true;
}

/** Sessions of each kind that the cache admits in `turnMs`. */
const admissionsMax = 50;

/**
 * Limits the rate at which sessions enter the cache, because evicted ones die in V8's old generation. New sessions have their own quota,
 * so that clients without cookies cannot use up that of returning users.
 */
export class CacheQuota {
  #sinceMs = 0;
  #loaded = 0;
  #created = 0;
  /** More sessions were created in the last interval than the cache admits. */
  #isFlooded = false;

  admitsLoaded(): boolean {
    this.#loaded += 1;
    return this.#loaded <= admissionsMax;
  }

  /** Admits none during a flood: few of them are used again, and they would evict the sessions in use. */
  admitsCreated(): boolean {
    this.#created += 1;
    return !this.#isFlooded && this.#created <= admissionsMax;
  }

  /** Starts the next interval if it is due, and then returns true. */
  renew(nowMs: number): boolean {
    if (nowMs - this.#sinceMs < turnMs) return false;
    this.#sinceMs = nowMs;
    this.#isFlooded = this.#created > admissionsMax;
    this.#loaded = 0;
    this.#created = 0;
    return true;
  }
}
