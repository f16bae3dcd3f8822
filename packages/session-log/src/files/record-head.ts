import { crc32 } from 'node:zlib';

/** These numbers are stored in files, so never reuse one. */
export const recordKinds = {
  /** A commit, to be applied to the version before it. */
  change: 1,
  /** A complete session or a tombstone. */
  whole: 2,
  /** When sessions were last used. */
  touches: 3,
  /** A message to other workers (`Note`). */
  note: 4,
} as const;

export type RecordKind = (typeof recordKinds)[keyof typeof recordKinds];

/** Bytes of a session id, its MAC included. */
export const idBytes = 30;
export const recordHeadBytes = 108;
/** After the body of a change or a whole session: `size` and `askedUntil`. Earlier versions neither write nor read it. */
export const recordTailBytes = 8;
/** What a session at rest takes in a log beyond its data. */
export const restingBytesMax = 250;
/** Far above the largest session with its stored responses. */
const recordBytesMax = 2 ** 30;

const sumAt = 4;
const lengthAt = 8;
const kindAt = 12;
const deletedAt = 13;
const flagsAt = 14;
const [tailFlag, evictableFlag, returnedFlag, provisionalFlag] = [1, 2, 4, 8];
export const idAt = 16;
const epochAt = 48;
const touchedAt = 56;
const versionAt = 64;
const previousSegmentAt = 68;
const previousOffsetAt = 72;
const previousLengthAt = 76;
const baseAt = 80;
const chainAt = 84;
const bytesAt = 88;
const lifeAt = 92;
const formerLifeAt = 96;
const expiresAt = 100;
const afterAt = 104;

/** What is known of a record without reading its body. */
export interface RecordHead extends SessionSummary {
  readonly kind: RecordKind;
  /** The record to which a change applies; length 0 if there is none. */
  readonly previous: RecordPosition;
}

/** What the head of a record, and the index, say of a session. */
export interface SessionSummary {
  readonly isDeleted: boolean;
  /** The time of the session's creation, plus 1 for each move to another log. The higher epoch is newer, then the higher version. */
  readonly epoch: number;
  readonly version: number;
  /** The last use, in Unix milliseconds. */
  readonly touchedAt: number;
  /** The absolute limit, in Unix milliseconds, rounded up to a second. */
  readonly expiresAt: number;
  /** The segment in which the session's chain of records begins. */
  readonly base: number;
  /** Bytes of all records needed to rebuild the session, including this one. */
  readonly chain: number;
  /** The size of all attributes in this version, including their names. */
  readonly bytes: number;
  /** Its own idle limit, in seconds; 0: that of the cluster. */
  readonly lifeSeconds: number;
  /**
   * 0 if the session has never been in another log; else the longest `lifeSeconds` that it left behind in one, and at least 1. Its
   * newest record must be kept until those records are past their idle limit.
   */
  readonly formerLifeSeconds: number;
  /**
   * About the bytes of the session as one whole record, without the responses kept for retries. 0 marks a tombstone that needs no
   * keeping, because the only older records are before it in its own log, and are deleted first.
   */
  readonly size: number;
  /** The time of its last logged request, or the end of its last Idempotency-Key if that is later; 0 if it has neither. */
  readonly askedUntil: number;
  /** It has no lifetime of its own, so it may be ended to make room. */
  readonly isEvictable: boolean;
  /** A request has presented its id. */
  readonly hasReturned: boolean;
  /**
   * A GET or HEAD has created it, and it has not returned, so it may be ended to make room. Earlier releases ignore this flag, and write
   * their records without it, which protects the session.
   */
  readonly isProvisional: boolean;
}

/** The sessions that may be ended to make room, in the order in which they go. Of those that have returned, only the ones without a lifetime may. */
export const evictionClasses = ['unreturned', 'returned'] as const;
export type EvictionClass = (typeof evictionClasses)[number];

/** Null for a session that must stay. */
export function evictionClassOf({ isProvisional, isEvictable, hasReturned }: SessionSummary): EvictionClass | null {
  if (isProvisional) return 'unreturned';
  if (!isEvictable) return null;
  return hasReturned ? 'returned' : 'unreturned';
}

/** Where a record is in its log. */
export interface RecordPosition {
  readonly segment: number;
  readonly offset: number;
  readonly length: number;
}

export const noPosition: RecordPosition = { segment: 0, offset: 0, length: 0 };

export const toSeconds = (ms: number): number => Math.min(Math.ceil(ms / 1_000), 2 ** 32 - 1);

let lastView: DataView = new DataView(new ArrayBuffer(0));

/** A DataView is several times faster than the methods of Buffer, and successive records are in the same memory. */
function viewOf({ buffer }: Buffer): DataView {
  if (lastView.buffer !== buffer) lastView = new DataView(buffer);
  return lastView;
}

const sumOf = (record: Buffer): number =>
  crc32(new Uint8Array(record.buffer, record.byteOffset + lengthAt, record.length - lengthAt));

/** Fills in the head of a record whose body is already written. `after`: bytes of the later records of the same write. */
export function sealRecord(record: Buffer, sync: number, head: RecordHead, id: Uint8Array | null, after: number): void {
  const view = viewOf(record);
  const at = record.byteOffset;
  view.setUint32(at, sync, true);
  view.setUint32(at + lengthAt, record.length, true);
  view.setUint32(at + kindAt, head.kind | (head.isDeleted ? 0x100 : 0), true);
  if (id !== null) {
    record[flagsAt] =
      tailFlag |
      (head.isEvictable ? evictableFlag : 0) |
      (head.hasReturned ? returnedFlag : 0) |
      (head.isProvisional ? provisionalFlag : 0);
    view.setUint32(at + record.length - recordTailBytes, head.size, true);
    view.setUint32(at + record.length - recordTailBytes + 4, toSeconds(head.askedUntil), true);
  }
  for (let word = idAt; word < epochAt; word += 4) view.setUint32(at + word, 0);
  if (id !== null) record.set(id, idAt);
  view.setFloat64(at + epochAt, head.epoch, true);
  view.setFloat64(at + touchedAt, head.touchedAt, true);
  view.setUint32(at + versionAt, head.version, true);
  view.setUint32(at + previousSegmentAt, head.previous.segment, true);
  view.setUint32(at + previousOffsetAt, head.previous.offset, true);
  view.setUint32(at + previousLengthAt, head.previous.length, true);
  view.setUint32(at + baseAt, head.base, true);
  view.setUint32(at + chainAt, head.chain, true);
  view.setUint32(at + bytesAt, head.bytes, true);
  view.setUint32(at + lifeAt, head.lifeSeconds, true);
  view.setUint32(at + formerLifeAt, head.formerLifeSeconds, true);
  view.setUint32(at + expiresAt, toSeconds(head.expiresAt), true);
  view.setUint32(at + afterAt, after, true);
  view.setUint32(at + sumAt, sumOf(record), true);
}

/** Null if no record of this segment begins at `at`. */
export function lengthOfRecord(buffer: Buffer, at: number, sync: number): number | null {
  if (buffer.readUInt32LE(at) !== sync) return null;
  const length = buffer.readUInt32LE(at + lengthAt);
  return length < recordHeadBytes || length > recordBytesMax ? null : length;
}

export const isIntact = (record: Buffer): boolean => record.readUInt32LE(sumAt) === sumOf(record);

export const kindOf = (record: Buffer): RecordKind => record[kindAt] as RecordKind;

/** Bytes of the later records of the same write. */
export const bytesAfter = (record: Buffer): number => record.readUInt32LE(afterAt);

export function parseRecordHead(record: Buffer): RecordHead {
  const view = viewOf(record);
  const at = record.byteOffset;
  const flags = record[flagsAt] ?? 0;
  const tailAt = flags & tailFlag ? at + record.length - recordTailBytes : null;
  const bytes = view.getUint32(at + bytesAt, true);
  return {
    kind: kindOf(record),
    isDeleted: record[deletedAt] === 1,
    epoch: view.getFloat64(at + epochAt, true),
    touchedAt: view.getFloat64(at + touchedAt, true),
    expiresAt: 1_000 * view.getUint32(at + expiresAt, true),
    version: view.getUint32(at + versionAt, true),
    previous: {
      segment: view.getUint32(at + previousSegmentAt, true),
      offset: view.getUint32(at + previousOffsetAt, true),
      length: view.getUint32(at + previousLengthAt, true),
    },
    base: view.getUint32(at + baseAt, true),
    chain: view.getUint32(at + chainAt, true),
    bytes,
    lifeSeconds: view.getUint32(at + lifeAt, true),
    formerLifeSeconds: view.getUint32(at + formerLifeAt, true),
    size: tailAt === null ? bytes + restingBytesMax : view.getUint32(tailAt, true),
    askedUntil: tailAt === null ? view.getFloat64(at + touchedAt, true) : 1_000 * view.getUint32(tailAt + 4, true),
    isEvictable: (flags & evictableFlag) !== 0,
    hasReturned: (flags & returnedFlag) !== 0,
    isProvisional: (flags & provisionalFlag) !== 0,
  };
}
