import { randomBytes } from 'node:crypto';
import {
  applyCommit,
  assert,
  buildCommit,
  type CommitInput,
  decideCommit,
  dropOldest,
  dropResponse,
  type Encoded,
  findRequest,
  formatSessionId,
  inheritResponses,
  type KeyName,
  markDeleted,
  markReplaced,
  nextStamp,
  parseSessionId,
  placementBytes,
  placementOf,
  type RecordedRequest,
  type RequestId,
  randomBytes as randomIdBytes,
  type SessionId,
  type SipKey,
  touch,
} from '@limpet/core';
import { type Engine, gone, OpenRecord, type SessionHandle, safe, type Verdict } from './engine.ts';

/** How many sessions one turn of the sweep checks, so that it never blocks the loop for long. */
const sweepSlice = 2_000;
const sweepEveryMs = 1_000;
/** How many ended sessions are remembered, for the retries of the requests that ended them. */
export const tombstonesMax = 10_000;
/** How long a request and an ended session are remembered. An id cannot be forged or generated twice, so a tombstone serves only retries. */
const retryMs = 60_000;

export interface MemoryEngineOptions {
  /** The first key signs ids; all keys are accepted. */
  readonly macKeys: readonly SipKey[];
  readonly idleMs: number;
  /** The maximum lifetime of a session, however often it is used. */
  readonly absoluteMs: number;
  /** How long the response to a request with an Idempotency-Key is stored. Default: `keyLifeMsDefault`. */
  readonly keyLifeMs?: number;
  /** Milliseconds since the epoch. */
  readonly now?: () => number;
}

/** Keeps sessions only in this process's memory. Every verdict is synchronous. */
export class MemoryEngine implements Engine {
  readonly #options: MemoryEngineOptions;
  readonly #now: () => number;
  readonly #sessions = new Map<SessionId, OpenRecord>();
  readonly #tombstones = new Map<SessionId, OpenRecord>();
  #sweptAt = 0;
  #cursor: MapIterator<OpenRecord> | null = null;

  constructor(options: MemoryEngineOptions) {
    this.#options = options;
    // Looked up at each call, because the fake timers of an app's tests replace `Date`.
    this.#now = options.now ?? (() => Date.now());
  }

  /** `running`: requests that have not closed their session. `bytes`: the size of all attributes. */
  get counts(): Readonly<Record<'sessions' | 'tombstones' | 'running' | 'bytes', number>> {
    const all = [...this.#sessions.values(), ...this.#tombstones.values()];
    const running = all.reduce((sum, record) => sum + record.running.size, 0);
    const bytes = all.reduce((sum, record) => sum + record.bytes, 0);
    return { sessions: this.#sessions.size, tombstones: this.#tombstones.size, running, bytes };
  }

  *ids(): Iterable<SessionId> {
    for (const record of this.#sessions.values()) if (!this.#endIfExpired(record)) yield record.id;
  }

  mint(sibling: SessionId | null): SessionId {
    const [key] = this.#options.macKeys;
    assert(key !== undefined, 'an engine has a key to sign ids with');
    const placement = sibling === null ? randomBytes(placementBytes) : placementOf(sibling);
    return formatSessionId({ versionSlot: 0, placement, random: randomBytes(randomIdBytes) }, key);
  }

  parse(text: string): SessionId | null {
    return parseSessionId(text, this.#options.macKeys);
  }

  open(id: SessionId, request: RequestId): SessionHandle | null {
    const record = this.#sessions.get(id);
    return record === undefined || this.#endIfExpired(record) ? null : record.enter(request);
  }

  create(id: SessionId, request: RequestId): SessionHandle {
    return new OpenRecord(id).begin(request, this.#now(), this.#options.absoluteMs);
  }

  commit(handle: SessionHandle, request: RequestId, input: CommitInput): Verdict {
    const [record, at] = [handle as OpenRecord, this.#now()];
    if (at >= record.expiresAt) return gone;
    const old = input.bury === null ? null : (this.#find(input.bury) ?? null);
    const built = buildCommit(record, request, record.ordinalOf(request), input, at, this.#options.keyLifeMs);
    const verdict = decideCommit(record, old, built);
    if (verdict.kind !== 'safe') return verdict;
    const commit = inheritResponses(built, old);
    applyCommit(record, nextStamp(record.mark.version, 'memory'), commit, at - retryMs);
    if (record.deleted) this.#end(record);
    else this.#sessions.set(record.id, record);
    if (old !== null) {
      markReplaced(old, old.mark, commit, at - retryMs);
      this.#end(old);
    }
    if (Math.abs(at - this.#sweptAt) >= sweepEveryMs) this.#sweep(at);
    return safe;
  }

  safe(): Verdict {
    return safe;
  }

  findRequest(id: SessionId, request: RequestId, key: KeyName | null): RecordedRequest {
    return findRequest(this.#find(id), request, key, this.#now());
  }

  delivered(handle: SessionHandle, request: RequestId): void {
    dropResponse(handle as OpenRecord, request);
  }

  touch(handle: SessionHandle): void {
    touch(handle as OpenRecord, this.#now());
  }

  close(id: SessionId, request: RequestId): void {
    this.#find(id)?.running.delete(request);
  }

  /** Ends all sessions whose encoded attribute matches, and returns their number. */
  endAll(attribute: string, matches: (value: Encoded) => boolean): number {
    let ended = 0;
    for (const record of this.#sessions.values()) {
      const value = record.attributes.get(attribute);
      if (value === undefined || !matches(value) || this.#endIfExpired(record)) continue;
      this.#end(record);
      ended += 1;
    }
    return ended;
  }

  #find(id: SessionId): OpenRecord | undefined {
    return this.#sessions.get(id) ?? this.#tombstones.get(id);
  }

  #endIfExpired(record: OpenRecord): boolean {
    if (record.isExpired(this.#now(), this.#options.idleMs)) this.#end(record);
    return record.deleted;
  }

  /** Running requests see the session as deleted, and it cannot be opened again. */
  #end(record: OpenRecord): void {
    markDeleted(record);
    record.touchedAt = Math.min(record.touchedAt, this.#now());
    this.#sessions.delete(record.id);
    this.#tombstones.set(record.id, record);
    dropOldest(this.#tombstones, tombstonesMax);
  }

  /** Commits drive it, since only they add sessions. In an app's tests, a timer would keep `runAllTimers()` from ending, or outlive Jest's realm. */
  #sweep(now: number): void {
    this.#sweptAt = now;
    this.#cursor ??= this.#sessions.values();
    for (let checked = 0; checked < sweepSlice && this.#cursor !== null; checked += 1) {
      const { value } = this.#cursor.next();
      if (value === undefined) this.#cursor = null;
      else this.#endIfExpired(value);
    }
    for (const { id, running, touchedAt } of this.#tombstones.values())
      if (running.size === 0 && now - touchedAt >= retryMs) this.#tombstones.delete(id);
  }
}
