import type { ForwardedVersions, RequestId, SessionId, View, WorkingRecord } from '@limpet/core';

/** A session in use: one object for all requests on it. */
export interface LiveSession {
  readonly record: WorkingRecord;
  readonly running: RequestId[];
  /** The view in which it was last checked that no other worker has changed it. */
  seen: View | null;
  /** Whether its newest record is in this worker's log. */
  isAdopted: boolean;
  taken: ForwardedVersions | null;
  /** The last use that the log has. */
  loggedUseAt: number;
  /** Added to the idle timeout, because a former primary may have died before it logged the last use. */
  graceMs: number;
  /** Evicted when its last request ends, because too many sessions entered the cache in the same turn. */
  isTransient: boolean;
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

  /** Whether `rotate` is due. */
  get isFull(): boolean {
    return this.#young.size >= generationSessionsMax || this.#youngBytes >= generationBytesMax;
  }

  *[Symbol.iterator](): Generator<LiveSession> {
    yield* this.#young.values();
    yield* this.#old.values();
  }

  /** Counts as a use. */
  get(id: SessionId): LiveSession | undefined {
    const young = this.#young.get(id);
    if (young !== undefined) return young;
    const old = this.#old.get(id);
    return old === undefined ? undefined : this.add(old);
  }

  peek(id: SessionId): LiveSession | undefined {
    return this.#young.get(id) ?? this.#old.get(id);
  }

  add(session: LiveSession): LiveSession {
    const { id, bytes, answerBytes } = session.record;
    this.#old.delete(id);
    this.#young.set(id, session);
    this.grown(bytes + answerBytes);
    return session;
  }

  grown(bytes: number): void {
    this.#youngBytes += Math.max(0, bytes);
  }

  delete(id: SessionId): void {
    if (!this.#young.delete(id)) this.#old.delete(id);
  }

  /** Evicts and returns the sessions that were not used since the last call and have no running request. */
  rotate(): readonly LiveSession[] {
    const dropped: LiveSession[] = [];
    for (const [id, session] of this.#old) {
      if (session.running.length === 0) dropped.push(session);
      else this.#young.set(id, session);
    }
    this.#old = this.#young;
    this.#young = new Map();
    this.#youngBytes = 0;
    return dropped;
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
