import {
  copyRequestLog,
  type Encoded,
  type KeyName,
  type RequestId,
  refill,
  type SessionId,
  type SessionRecord,
  type StoredResponse,
  snapshot,
  type WorkingRecord,
} from '@limpet/core';
import { OpenRecord, safe, type Verdict } from '../engine/engine.ts';
import type { ReplacedSession } from './contract.ts';
import {
  attributeField,
  encodeEntry,
  encodeHead,
  encodeKept,
  headField,
  keyField,
  requestField,
} from './stored-record.ts';

/** Commits that the repository does not have yet. They are written atomically, as one version. */
export class PendingChanges {
  /** The session without these changes. A rollback cannot load it: a server that rejects writes may also have lost data. */
  readonly base: SessionRecord;
  readonly set = new Map<string, Uint8Array>();
  /** Requests that had not committed yet, and whose changes are in it. */
  readonly carried: RequestId[] = [];
  readonly remove = new Set<string>();
  /** The previous values of the changed attributes, for detecting conflicts. */
  readonly before = new Map<string, Encoded | undefined>();
  /** Everything is written, not only `set`: the session ends, or the repository has lost it. */
  isWhole = false;
  replaces: ReplacedSession | null = null;
  /** Called when the write has succeeded. */
  written: () => void = () => {};
  /** Whether the timeout for its requests has been started. */
  isAwaited = false;
  /** Its requests were acknowledged before the write succeeded (`serve-from-memory`). */
  isPromised = false;
  readonly verdict: Promise<Verdict>;
  #settle: (verdict: Verdict) => void = () => {};

  constructor(base: SessionRecord) {
    this.base = base;
    this.verdict = new Promise((resolve) => {
      this.#settle = resolve;
    });
  }

  put(field: string, value: Uint8Array): void {
    this.remove.delete(field);
    this.set.set(field, value);
  }

  drop(field: string): void {
    this.set.delete(field);
    this.remove.add(field);
  }

  /** Only the first call has an effect. */
  settle(verdict: Verdict): void {
    this.#settle(verdict);
  }
}

/** This process's copy of a session in the repository. All its requests share the object, also across reloads. */
export class CachedSession extends OpenRecord {
  readonly name: string;
  /** The last known version in the repository, or null before the first write. */
  stored: string | null = null;
  /** The engine's epoch (its count of lost connections) in which this copy was current, or -1 if it may be stale. */
  epoch = -1;
  /** The engine's epoch, and `performance.now()`, when the repository last showed that it has the session. */
  seenIn = 0;
  seenAtMs = 0;
  /** The repository was reporting the changes of other processes then. */
  wasTracked = false;
  /** Another process may have changed or ended the session since it was loaded, or has served its user. */
  isSuperseded = false;
  /** When it expires in the repository, in milliseconds since the epoch. */
  endsAt = 0;
  /** Requests that were running when a rejected write was rolled back. They may have made or read its changes, so none may succeed. */
  aborted: Map<RequestId, Verdict> | null = null;
  /** Requests whose responses were delivered and can be dropped from the repository. */
  readonly delivered = new Set<RequestId>();
  /** The write in progress. */
  flight: PendingChanges | null = null;
  /** The changes for the next write. */
  waiting: PendingChanges | null = null;
  /** The write of another session that has ended this one. */
  replacedBy: PendingChanges | null = null;
  /** The bytes that the cache has counted for this session. */
  weight = 0;
  isCounted = false;
  /** The request log entries and stored responses that are in the repository or queued for it. */
  #logged = new Set<RequestId>();
  #storedKeys = new Map<KeyName, StoredResponse>();

  constructor(id: SessionId, name: string) {
    super(id);
    this.name = name;
  }

  get isUnwritten(): boolean {
    return this.flight !== null || this.waiting !== null || this.replacedBy !== null;
  }

  /** The verdict of the latest commit. */
  get safety(): Verdict | Promise<Verdict> {
    return (this.waiting ?? this.flight ?? this.replacedBy)?.verdict ?? safe;
  }

  /** Replaces the cached record with the repository's version `mark`. */
  replace(record: WorkingRecord, mark: string): void {
    refill(this, record);
    this.stored = mark;
    this.#logged = new Set(record.log.keys());
    this.#storedKeys = new Map(record.kept);
  }

  markSeen(epoch: number, isTracked: boolean): void {
    this.wasTracked = isTracked;
    this.seenIn = epoch;
    this.seenAtMs = performance.now();
  }

  /** This new session is going to take the place of a tombstone. */
  succeed(ended: CachedSession): void {
    copyRequestLog(ended, this);
    this.stored = ended.stored;
    // Other processes tell the two apart by this time.
    if (this.createdAt === ended.createdAt) this.createdAt += 1;
    this.#logged = new Set(ended.log.keys());
  }

  /** The changes to be written next. */
  get next(): PendingChanges {
    this.waiting ??= new PendingChanges(snapshot(this));
    return this.waiting;
  }

  /** Returns the request log entries of delivered responses, encoded without those responses. */
  drainDelivered(): ReadonlyMap<string, Uint8Array> {
    const fields = new Map<string, Uint8Array>();
    for (const request of this.delivered) {
      const entry = this.log.get(request);
      if (entry !== undefined) fields.set(requestField(request), encodeEntry(entry));
    }
    this.delivered.clear();
    return fields;
  }

  /** Call before a commit changes the record. `names`: the attributes that it sets or removes. */
  rememberBefore(names: readonly string[]): void {
    const { before } = this.next;
    for (const name of names) if (!before.has(name)) before.set(name, this.attributes.get(name));
  }

  /** Queues the attributes and request log entries that a commit has changed. */
  queueCommit(changed: Iterable<string>, requests: readonly RequestId[]): void {
    const { next } = this;
    for (const name of changed) {
      const value = this.attributes.get(name);
      if (value === undefined) next.drop(attributeField(name));
      else next.put(attributeField(name), value);
    }
    if (this.stored === null && this.flight === null) next.put(headField, encodeHead(this));
    this.#queueLog(requests);
    if (this.kept.size > 0 || this.#storedKeys.size > 0) this.#queueKept();
  }

  /** `#logged` has the order of the request log, so evicted entries are at its start. */
  #queueLog(requests: readonly RequestId[]): void {
    const { log } = this;
    for (const request of requests) {
      const entry = log.get(request);
      if (entry === undefined) continue;
      this.#logged.delete(request);
      this.#logged.add(request);
      this.next.put(requestField(request), encodeEntry(entry));
    }
    for (const request of this.#logged) {
      if (log.has(request)) break;
      this.#logged.delete(request);
      this.next.drop(requestField(request));
    }
  }

  #queueKept(): void {
    const { kept } = this;
    for (const key of this.#storedKeys.keys()) if (!kept.has(key)) this.next.drop(keyField(key));
    for (const entry of kept.values()) {
      if (this.#storedKeys.get(entry.key) !== entry) this.next.put(keyField(entry.key), encodeKept(entry));
    }
    this.#storedKeys = new Map(kept);
  }
}
