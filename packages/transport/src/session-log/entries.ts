import {
  assert,
  bytesOfAll,
  type Encoded,
  idleTimeoutAttribute,
  readIdBytes,
  readIdleTimeout,
  type SessionId,
  type SessionRecord,
  type WorkingRecord,
} from '@limpet/core';
import type { ByteWriter } from './byte-writer.ts';
import type { IndexEntry } from './index-rows.ts';
import { type Note, writeNote } from './notes.ts';
import { idBytes, noPosition, type RecordHead, recordKinds, toSeconds } from './record-head.ts';
import { type LoggedChange, writeChange, writeWhole } from './session-body.ts';

/** What a record is made from. */
export type RecordInput =
  /** A session's first version, or the successor of a version in this process's log. `bytes`: the size of its attributes afterwards. */
  | { readonly kind: 'change'; readonly id: SessionId; readonly change: LoggedChange; readonly bytes: number }
  /** A whole session. If it is in another log, this takes it over under the next epoch. A copy passes `epoch` to keep its own. */
  | { readonly kind: 'whole'; readonly record: SessionRecord; readonly epoch?: number }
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
  };
}

function headOfWhole(
  { record, epoch }: RecordInput & { readonly kind: 'whole' },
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
    epoch: epoch ?? (before?.epoch ?? Math.floor(record.touchedAt)) + (isTakeover ? 1 : 0),
    touchedAt: record.touchedAt,
    expiresAt: record.expiresAt,
    version: record.mark.version,
    previous: noPosition,
    base: segment,
    chain: length,
    bytes: bytesOfAll(record.attributes),
    lifeSeconds: lifeIn(record.attributes) ?? 0,
    formerLifeSeconds: Math.max(leftBehind, before?.formerLifeSeconds ?? 0),
  };
}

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
};

/** The session's own idle timeout in whole seconds; null if these attributes do not set it. */
function lifeIn(attributes: ReadonlyMap<string, Encoded>): number | null {
  const encoded = attributes.get(idleTimeoutAttribute);
  return encoded === undefined ? null : toSeconds(readIdleTimeout(encoded) ?? 0);
}

/** Estimates the size of a whole record. It includes the request log, which has thousands of entries in a busy session. */
export function estimateBytes({ bytes, answerBytes, log, kept }: WorkingRecord): number {
  let keptBytes = 0;
  for (const { answer } of kept.values()) keptBytes += 128 + (answer?.length ?? 0);
  return bytes + answerBytes + 64 * log.size + keptBytes;
}
