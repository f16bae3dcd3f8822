import type { KeyName, RequestId, SessionRecord, StoredResponse, WorkingRecord } from '@limpet/core';
import type { Verdict } from '../engine/engine.ts';
import { RecordHandle } from '../engine/record-handle.ts';
import { PendingChanges } from './pending-changes.ts';
import {
  attributeField,
  encodeEntry,
  encodeHead,
  encodeKept,
  headField,
  keyField,
  requestField,
} from './stored-record.ts';

const safe: Verdict = { kind: 'safe' };

function snapshotOf(record: WorkingRecord): SessionRecord {
  const { id, mark, createdAt, expiresAt, touchedAt, deleted } = record;
  const [attributes, log, kept] = [new Map(record.attributes), [...record.log.values()], [...record.kept.values()]];
  return { id, mark, createdAt, expiresAt, touchedAt, deleted, attributes, log, kept };
}

/** A session that a repository has, as this process holds it: one object for all its requests, whatever comes from there. */
export class CachedSession extends RecordHandle {
  readonly name: string;
  /** The version that the repository has, as far as is known here; null: none yet. */
  stored: string | null = null;
  /** It was the newest version when this many losses of connection had been seen; -1: it may have changed since. */
  epoch = -1;
  /** When the repository forgets it, in milliseconds since the epoch. */
  endsAt = 0;
  /** Requests running here; true: the log knew the request before it began, so nothing of it is done again. */
  readonly running = new Map<RequestId, boolean>();
  /** Requests that were running when a rejected write was rolled back. They may have made or read its changes, so none may succeed. */
  aborted: Map<RequestId, Verdict> | null = null;
  /** Answers that have left, and that the repository need not keep. */
  readonly delivered = new Set<RequestId>();
  /** On its way to the repository. */
  flight: PendingChanges | null = null;
  /** To go next. */
  waiting: PendingChanges | null = null;
  /** The write of another session that has ended this one. */
  replacedBy: PendingChanges | null = null;
  /** As counted in the memory that sessions take here. */
  weight = 0;
  isCounted = false;
  /** What the repository has of the log and of the kept answers, or is being sent. */
  #logged = new Set<RequestId>();
  #kept = new Map<KeyName, StoredResponse>();

  constructor(record: WorkingRecord, name: string) {
    super(record);
    this.name = name;
  }

  get isUnwritten(): boolean {
    return this.flight !== null || this.waiting !== null || this.replacedBy !== null;
  }

  /** What everything committed so far waits for. */
  get safety(): Verdict | Promise<Verdict> {
    return (this.waiting ?? this.flight ?? this.replacedBy)?.verdict ?? safe;
  }

  /** The repository has this version, and nothing here differs from it. */
  take(record: WorkingRecord, mark: string): void {
    this.record = record;
    this.stored = mark;
    this.#logged = new Set(record.log.keys());
    this.#kept = new Map(record.kept);
  }

  /** The changes to be written next. */
  get next(): PendingChanges {
    this.waiting ??= new PendingChanges(snapshotOf(this.record));
    return this.waiting;
  }

  /** The log entries whose answers have left, without them. */
  takeDelivered(): ReadonlyMap<string, Uint8Array> {
    const fields = new Map<string, Uint8Array>();
    for (const request of this.delivered) {
      const entry = this.record.log.get(request);
      if (entry !== undefined) fields.set(requestField(request), encodeEntry(entry));
    }
    this.delivered.clear();
    return fields;
  }

  /** Call before a commit changes the record. `names`: the attributes that it sets or removes. */
  noteBefore(names: readonly string[]): void {
    const { before } = this.next;
    for (const name of names) if (!before.has(name)) before.set(name, this.record.attributes.get(name));
  }

  /** Notes what a commit has made of the record: the attributes it set or removed, the requests it has logged. */
  noteCommit(changed: Iterable<string>, requests: readonly RequestId[]): void {
    const { record, next } = this;
    for (const name of changed) {
      const value = record.attributes.get(name);
      if (value === undefined) next.drop(attributeField(name));
      else next.put(attributeField(name), value);
    }
    if (this.stored === null && this.flight === null) next.put(headField, encodeHead(record));
    this.#noteLog(requests);
    if (record.kept.size > 0 || this.#kept.size > 0) this.#noteKept();
  }

  /** In the order of the log: what was forgotten stood at its beginning. */
  #noteLog(requests: readonly RequestId[]): void {
    const { log } = this.record;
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

  #noteKept(): void {
    const { kept } = this.record;
    for (const key of this.#kept.keys()) if (!kept.has(key)) this.next.drop(keyField(key));
    for (const entry of kept.values()) {
      if (this.#kept.get(entry.key) !== entry) this.next.put(keyField(entry.key), encodeKept(entry));
    }
    this.#kept = new Map(kept);
  }
}
