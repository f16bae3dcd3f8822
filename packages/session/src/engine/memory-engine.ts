import { randomBytes } from 'node:crypto';
import {
  bytesAdded,
  type Encoded,
  findKeyConflict,
  findStoredResponse,
  formatSessionId,
  idleTimeoutAttribute,
  type KeyName,
  keyLifeMsDefault,
  parseSessionId,
  placementOf,
  type RequestId,
  type RequestLogEntry,
  readIdleTimeout,
  type SessionId,
  type SipKey,
  type StoredResponses,
  storedResponsesOf,
  storeResponses,
  type VersionStamp,
} from '@limpet/core';
import type { CommitInput, Engine, RecordedRequest, SessionHandle, Verdict } from './engine.ts';
import { MemoryLog } from './memory-log.ts';

/** Bytes of an id's placement and of its random part. */
const placementBytes = 5;
const randomIdBytes = 16;
/** How many sessions one turn of the sweep looks at, so that it never blocks the loop for long. */
const sweepSlice = 2_000;
/** How often the sweep takes a turn, in milliseconds. */
const sweepEveryMs = 1_000;
/** How many ended sessions are remembered, for the retries of the requests that ended them. */
export const tombstonesMax = 10_000;

export interface MemoryEngineOptions {
  /** The first key signs ids; all keys are accepted. */
  readonly macKeys: readonly SipKey[];
  /** The writer's name in version stamps. Default: `memory`. */
  readonly node?: string;
  /** Generates an id, with the placement of `sibling` if given. Default: a random placement. */
  readonly mint?: (sibling: SessionId | null) => SessionId;
  /** The idle timeout. */
  readonly idleMs: number;
  /** The maximum lifetime of a session, however often it is used. */
  readonly absoluteMs: number;
  /** How long the response to a request with an Idempotency-Key is stored. Default: `keyLifeMsDefault`. */
  readonly keyLifeMs?: number;
  /** Milliseconds since the epoch. */
  readonly now?: () => number;
}

interface MemoryCounts {
  readonly sessions: number;
  readonly tombstones: number;
  /** Requests that have opened or made a session and not closed it. */
  readonly running: number;
  /** The size of all attributes, including their names. */
  readonly bytes: number;
}

export interface MemoryEngine extends Engine {
  readonly counts: MemoryCounts;
  /** Ends all sessions whose encoded attribute matches, and returns their number. */
  endAll(attribute: string, matches: (value: Encoded) => boolean): number;
  ids(): Iterable<SessionId>;
  /** Ends the sweep and forgets everything. */
  stop(): void;
}

const safe: Verdict = { kind: 'safe' };
const gone: Verdict = { kind: 'gone' };
const noView = { term: 0, number: 0 } as const;

class MemorySession implements SessionHandle {
  readonly id: SessionId;
  readonly attributes = new Map<string, Encoded>();
  bytes = 0;
  readonly log = new MemoryLog();
  readonly kept: StoredResponses = new Map();
  /** The running requests. True marks a duplicate: it was in the request log before it started, and must not commit again. */
  readonly running = new Map<RequestId, boolean>();
  readonly createdAt: number;
  readonly expiresAt: number;
  mark: VersionStamp;
  deleted = false;
  live: unknown = null;
  usedAt: number;

  constructor(id: SessionId, by: string, now: number, absoluteMs: number) {
    this.id = id;
    this.createdAt = now;
    this.usedAt = now;
    this.expiresAt = now + absoluteMs;
    this.mark = { version: 0, view: noView, by };
  }
}

/** Keeps sessions only in this process's memory. Every verdict is synchronous. */
export function createMemoryEngine(options: MemoryEngineOptions): MemoryEngine {
  return new InMemoryEngine(options);
}

class InMemoryEngine implements MemoryEngine {
  readonly #options: MemoryEngineOptions;
  readonly #by: string;
  readonly #now: () => number;
  readonly #sessions = new Map<SessionId, MemorySession>();
  /** New sessions before their first commit, which other requests cannot open. */
  readonly #unborn = new Map<SessionId, MemorySession>();
  readonly #tombstones = new Map<SessionId, MemorySession>();
  #bytes = 0;
  #running = 0;
  #timer: NodeJS.Timeout | null = null;
  #cursor: MapIterator<MemorySession> | null = null;

  constructor(options: MemoryEngineOptions) {
    if (options.macKeys.length === 0) throw new Error('broken invariant: an engine has at least one MAC key');
    this.#options = options;
    this.#by = options.node ?? 'memory';
    this.#now = options.now ?? Date.now;
  }

  get counts(): MemoryCounts {
    return {
      sessions: this.#sessions.size,
      tombstones: this.#tombstones.size,
      running: this.#running,
      bytes: this.#bytes,
    };
  }

  ids(): Iterable<SessionId> {
    return this.#sessions.keys();
  }

  mint(sibling: SessionId | null): SessionId {
    if (this.#options.mint !== undefined) return this.#options.mint(sibling);
    const placement = sibling === null ? randomBytes(placementBytes) : placementOf(sibling);
    const [key] = this.#options.macKeys;
    if (key === undefined) throw new Error('broken invariant: an engine has at least one MAC key');
    return formatSessionId({ arm: 0, placement, random: randomBytes(randomIdBytes) }, key);
  }

  parse(text: string): SessionId | null {
    return parseSessionId(text, this.#options.macKeys);
  }

  open(id: SessionId, request: RequestId): SessionHandle | null {
    const session = this.#sessions.get(id);
    if (session === undefined) return null;
    if (this.#isExpired(session)) {
      this.#end(session);
      return null;
    }
    this.#run(session, request);
    return session;
  }

  create(id: SessionId, request: RequestId): SessionHandle {
    const session = new MemorySession(id, this.#by, this.#now(), this.#options.absoluteMs);
    this.#unborn.set(id, session);
    this.#run(session, request);
    return session;
  }

  commit(held: SessionHandle, request: RequestId, input: CommitInput): Verdict {
    const session = held as MemorySession;
    const now = this.#now();
    if (session.deleted || now >= session.expiresAt) return gone;
    const known = session.log.get(request);
    if (known !== null && session.running.get(request) !== false) return { kind: 'duplicate', answer: known.answer };
    const until = Math.min(now + (this.#options.keyLifeMs ?? keyLifeMsDefault), session.expiresAt);
    const kept = storedResponsesOf({ request, ...input }, input.carries, until);
    const old = input.bury === null ? undefined : (this.#sessions.get(input.bury) ?? this.#tombstones.get(input.bury));
    const own = { kept, request, at: now };
    const rival = findKeyConflict(session.kept, own) ?? (old === undefined ? null : findKeyConflict(old.kept, own));
    if (rival !== null) return { kind: 'duplicate', answer: rival.answer };
    session.usedAt = now;
    const version = session.mark.version + 1;
    session.mark = { version, view: noView, by: this.#by };
    if (this.#unborn.delete(session.id)) {
      this.#sessions.set(session.id, session);
      this.#startSweep();
    }
    this.#apply(session, input);
    session.log.committed(request, version, input.answer, now);
    for (const { request: other } of input.carries) session.log.carried(other, version, now);
    if (input.bury !== null) this.#bury(input.bury, session, request);
    if (input.destroy) {
      this.#end(session);
      session.kept.clear();
    }
    storeResponses(session.kept, [...(old?.kept.values() ?? []), ...kept], now);
    if (old !== undefined) storeResponses(old.kept, kept, now);
    return safe;
  }

  safe(): Verdict {
    return safe;
  }

  logged(held: SessionHandle, request: RequestId): RequestLogEntry | null {
    return (held as MemorySession).log.get(request);
  }

  recall(id: SessionId, request: RequestId, key: KeyName | null): RecordedRequest {
    const session = this.#sessions.get(id) ?? this.#tombstones.get(id);
    const kept = session === undefined || key === null ? null : findStoredResponse(session.kept, key, this.#now());
    return { entry: session?.log.get(request) ?? null, kept };
  }

  delivered(held: SessionHandle, request: RequestId): void {
    (held as MemorySession).log.delivered(request);
  }

  touch(held: SessionHandle): void {
    (held as MemorySession).usedAt = this.#now();
  }

  close(id: SessionId, request: RequestId): void {
    const session = this.#sessions.get(id) ?? this.#tombstones.get(id) ?? this.#unborn.get(id);
    if (session?.running.delete(request)) this.#running -= 1;
    if (session?.running.size === 0) this.#unborn.delete(id);
  }

  endAll(attribute: string, matches: (value: Encoded) => boolean): number {
    let ended = 0;
    for (const session of this.#sessions.values()) {
      const value = session.attributes.get(attribute);
      if (value === undefined || !matches(value)) continue;
      this.#end(session);
      ended += 1;
    }
    return ended;
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#cursor = null;
    this.#sessions.clear();
    this.#unborn.clear();
    this.#tombstones.clear();
    this.#bytes = 0;
    this.#running = 0;
  }

  #run(session: MemorySession, request: RequestId): void {
    if (session.running.has(request)) return;
    this.#running += 1;
    session.running.set(request, session.log.get(request) !== null);
  }

  #apply(session: MemorySession, input: CommitInput): void {
    const added = bytesAdded(session.attributes, input.change);
    this.#bytes += added;
    session.bytes += added;
    for (const [name, value] of input.change.set) session.attributes.set(name, value);
    for (const name of input.change.remove) session.attributes.delete(name);
  }

  #bury(old: SessionId, successor: MemorySession, request: RequestId): void {
    const session = this.#sessions.get(old);
    if (session === undefined) return;
    this.#end(session);
    const entry = successor.log.get(request);
    if (entry !== null) session.log.take(entry);
  }

  #isExpired(session: MemorySession): boolean {
    const now = this.#now();
    if (now >= session.expiresAt) return true;
    const idleMs = readIdleTimeout(session.attributes.get(idleTimeoutAttribute)) ?? this.#options.idleMs;
    return session.running.size === 0 && now - session.usedAt >= idleMs;
  }

  /** Running requests see the session as deleted, and it cannot be opened again. */
  #end(session: MemorySession): void {
    session.deleted = true;
    this.#bytes -= session.bytes;
    session.bytes = 0;
    session.attributes.clear();
    this.#sessions.delete(session.id);
    this.#tombstones.set(session.id, session);
    if (this.#tombstones.size <= tombstonesMax) return;
    const [oldest] = this.#tombstones.values();
    if (oldest !== undefined) this.#forget(oldest);
  }

  #forget(session: MemorySession): void {
    this.#tombstones.delete(session.id);
    this.#running -= session.running.size;
    session.running.clear();
  }

  #startSweep(): void {
    this.#timer ??= setInterval(() => this.#sweep(), sweepEveryMs).unref();
  }

  #sweep(): void {
    this.#cursor ??= this.#sessions.values();
    for (let looked = 0; looked < sweepSlice; looked += 1) {
      const next = this.#cursor.next();
      if (next.done) {
        this.#cursor = null;
        break;
      }
      if (this.#isExpired(next.value)) this.#end(next.value);
    }
    const now = this.#now();
    for (const session of this.#tombstones.values()) {
      // An id cannot be forged or generated twice, so a tombstone serves only retries and need not outlive the request log.
      if (session.running.size > 0 || now - session.usedAt < tombstoneMs) continue;
      this.#forget(session);
    }
  }
}

/** How long an ended session is remembered after its last use, in milliseconds. */
const tombstoneMs = 60_000;
