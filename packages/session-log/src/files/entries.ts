import {
  applyCommit,
  assert,
  bytesOfAll,
  type Commit,
  type Encoded,
  emptyRecord,
  idleTimeoutAttribute,
  isEvictable,
  type RequestLogBounds,
  readIdBytes,
  readIdleTimeout,
  type SessionId,
  type SessionRecord,
  type StoredResponse,
  type WorkingRecord,
  workingRecord,
} from '@limpet/core';
import { type IndexEntry, keyBytes as indexKeyBytes } from './index-rows.ts';
import {
  ByteReader,
  type ByteWriter,
  type LoggedChange,
  type Note,
  readChange,
  readWhole,
  writeChange,
  writeNote,
  writeWhole,
} from './record-body.ts';
import {
  idAt,
  idBytes,
  isIntact,
  noPosition,
  parseRecordHead,
  type RecordHead,
  type RecordPosition,
  recordHeadBytes,
  recordKinds,
  recordTailBytes,
  toSeconds,
} from './record-head.ts';
import type { Segments } from './segments.ts';

export type CopiedEntry = Pick<IndexEntry, 'epoch' | 'hasReturned'> & { readonly isProvisional?: boolean };

/** What a record is made from. */
export type RecordInput =
  /**
   * A session's first version, or the successor of a version in this process's log. `bytes`: the size of its attributes afterwards.
   * `size`: as in the head of a record. So is `isProvisional`, which counts only for a first version.
   */
  | {
      readonly kind: 'change';
      readonly id: SessionId;
      readonly change: LoggedChange;
      readonly bytes: number;
      readonly size: number;
      readonly isProvisional?: boolean;
    }
  /** A whole session. If it is in another log, this takes it over under the next epoch. A copy keeps the epoch of `copyOf`. `isFinal`: see `size` in the head of a record. */
  | {
      readonly kind: 'whole';
      readonly record: SessionRecord;
      readonly copyOf?: CopiedEntry;
      readonly isFinal?: boolean;
    }
  /** The last uses, in Unix milliseconds, of sessions in this process's log. */
  | { readonly kind: 'touches'; readonly sessions: readonly (readonly [SessionId, number])[] }
  | { readonly kind: 'note'; readonly note: Note };

export function idOf(entry: RecordInput): SessionId | null {
  if (entry.kind === 'whole') return entry.record.id;
  return entry.kind === 'change' ? entry.id : null;
}

const raw = new Uint8Array(idBytes);
let rawOf: SessionId | null = null;

/** The bytes of an id, valid until the next call. */
export function rawId(id: SessionId): Uint8Array {
  if (id !== rawOf) readIdBytes(id, raw);
  rawOf = id;
  return raw;
}

/** The key of a session in the index. */
export const keyOfId = (id: SessionId): Uint8Array => rawId(id).slice(0, indexKeyBytes);

export function writeBody(to: ByteWriter, entry: RecordInput): void {
  if (entry.kind === 'change') writeChange(to, entry.change);
  else if (entry.kind === 'whole') writeWhole(to, entry.record);
  else if (entry.kind === 'note') writeNote(to, entry.note);
  else {
    to.count(entry.sessions.length);
    for (const [id, at] of entry.sessions) {
      to.bytes(rawId(id));
      to.number(at);
    }
  }
  if (idOf(entry) !== null) to.skip(recordTailBytes);
}

/** `before`: the newest record of the session so far. `isTakeover`: that record is in another log. */
export function headOf(
  entry: RecordInput,
  segment: number,
  length: number,
  before: IndexEntry | null,
  isTakeover: boolean,
): RecordHead {
  if (entry.kind === 'whole') return headOfWhole(entry, segment, length, before, isTakeover);
  if (entry.kind !== 'change') return { ...noSession, kind: recordKinds[entry.kind] };
  const { mark, commit } = entry.change;
  const life = commit.change.set.get(idleTimeoutAttribute);
  assert(before === null ? mark.version === 1 : !isTakeover, 'a change follows on a version in the own log');
  return {
    kind: recordKinds.change,
    isDeleted: commit.destroy,
    epoch: before?.epoch ?? commit.at,
    touchedAt: commit.at,
    expiresAt: commit.create?.expiresAt ?? before?.expiresAt ?? 0,
    version: mark.version,
    previous: before ?? noPosition,
    base: before?.base ?? segment,
    chain: (before?.chain ?? 0) + length,
    bytes: commit.destroy ? 0 : entry.bytes,
    lifeSeconds: lifeIn(commit.change.set) ?? before?.lifeSeconds ?? 0,
    formerLifeSeconds: before?.formerLifeSeconds ?? 0,
    size: entry.size,
    askedUntil: lastKeyEnd(commit.kept, Math.max(commit.at, commit.destroy ? 0 : (before?.askedUntil ?? 0))),
    isEvictable: !commit.destroy && (life === undefined ? before?.isEvictable === true : isEvictable(life)),
    hasReturned: before?.hasReturned ?? commit.replaces !== null,
    isProvisional: !commit.destroy && (before ?? entry).isProvisional === true,
  };
}

function headOfWhole(
  { record, copyOf, isFinal }: RecordInput & { readonly kind: 'whole' },
  segment: number,
  length: number,
  before: IndexEntry | null,
  isTakeover: boolean,
): RecordHead {
  const leftBehind = isTakeover ? Math.max(1, before?.lifeSeconds ?? 0) : 0;
  return {
    kind: recordKinds.whole,
    isDeleted: record.deleted,
    // Compaction keeps the epoch: another worker may have taken over the session meanwhile.
    epoch: copyOf?.epoch ?? (before?.epoch ?? Math.floor(record.touchedAt)) + (isTakeover ? 1 : 0),
    touchedAt: record.touchedAt,
    expiresAt: record.expiresAt,
    version: record.mark.version,
    previous: noPosition,
    base: segment,
    chain: length,
    bytes: bytesOfAll(record.attributes),
    lifeSeconds: lifeIn(record.attributes) ?? 0,
    formerLifeSeconds: Math.max(leftBehind, before?.formerLifeSeconds ?? 0),
    size: isFinal ? 0 : record.log.reduce((size, { response }) => size - (response?.length ?? 0), length),
    askedUntil: lastKeyEnd(
      record.kept,
      record.log.reduce((last, { at }) => Math.max(last, at), 0),
    ),
    isEvictable: isEvictable(record.attributes.get(idleTimeoutAttribute)),
    hasReturned: (copyOf ?? before)?.hasReturned ?? true,
    isProvisional: !record.deleted && (copyOf ?? before)?.isProvisional === true,
  };
}

const lastKeyEnd = (kept: readonly StoredResponse[], atLeast: number): number =>
  kept.reduce((last, { until }) => Math.max(last, until), atLeast);

const noSession: RecordHead = {
  kind: recordKinds.note,
  isDeleted: false,
  epoch: 0,
  touchedAt: 0,
  expiresAt: 0,
  version: 0,
  previous: noPosition,
  base: 0,
  chain: 0,
  bytes: 0,
  lifeSeconds: 0,
  formerLifeSeconds: 0,
  size: 0,
  askedUntil: 0,
  isEvictable: false,
  hasReturned: false,
  isProvisional: false,
};

/** The session's own idle timeout in whole seconds; null if these attributes do not set it. */
function lifeIn(attributes: ReadonlyMap<string, Encoded>): number | null {
  const encoded = attributes.get(idleTimeoutAttribute);
  return encoded === undefined ? null : toSeconds(readIdleTimeout(encoded) ?? 0);
}

/** The bytes of a whole record without content, and what an attribute, a logged request and an Idempotency-Key add to their own. */
const [emptyBytes, attributeBytes, requestBytes, keyBytes] = [178, 8, 54, 128];

const bytesOfKeys = (kept: Iterable<StoredResponse>): number => {
  let bytes = 0;
  for (const { response } of kept) bytes += keyBytes + (response?.length ?? 0);
  return bytes;
};

/** Estimates `size` in the head of a record. It includes the request log, which has thousands of entries in a busy session. */
export const estimateSize = ({ bytes, attributes, log, kept }: WorkingRecord): number =>
  emptyBytes +
  bytes +
  attributeBytes * attributes.size +
  requestBytes * log.size +
  (kept.size === 0 ? 0 : bytesOfKeys(kept.values()));

/** Like `estimateSize`, after this commit, which leaves attributes of `bytes`. */
export function estimateSizeAfter(record: WorkingRecord, { destroy, kept, change }: Commit, bytes: number): number {
  const added = requestBytes + bytesOfKeys(kept);
  if (destroy) return emptyBytes + requestBytes * record.log.size + added;
  const attributes = record.attributes.size === 0 ? attributeBytes * change.set.size : 0;
  return estimateSize(record) + bytes - record.bytes + attributes + added;
}

/** The MAC is not checked again, because only workers write records. */
export const idOfRecord = (record: Buffer): SessionId =>
  record.toString('base64url', idAt, idAt + idBytes) as SessionId;

/**
 * Rebuilds a session from its chain of records. It replays them through `applyCommit`, so the result equals the writer's. Returns null if a
 * record is damaged.
 */
export function loadSession(
  segments: Segments,
  id: SessionId,
  newest: RecordPosition,
  bounds: RequestLogBounds,
): WorkingRecord | null {
  const changes: LoggedChange[] = [];
  let record: WorkingRecord | null = null;
  try {
    for (let place = newest; record === null;) {
      const bytes = segments.read(place);
      if (bytes === null || !isIntact(bytes) || idOfRecord(bytes) !== id) return null;
      const { kind, previous } = parseRecordHead(bytes);
      const body = new ByteReader(bytes, recordHeadBytes);
      if (kind === recordKinds.whole) record = workingRecord(readWhole(body, id));
      else changes.push(readChange(body));
      if (record === null && previous.length === 0) record = emptyRecord(id);
      place = previous;
    }
  } catch (error) {
    // Only a truncated body means damage. After an I/O error the record may still be intact.
    if (error instanceof RangeError) return null;
    throw error;
  }
  for (const { mark, commit, keptFrom } of changes.reverse()) applyCommit(record, mark, commit, keptFrom, bounds);
  return record;
}
