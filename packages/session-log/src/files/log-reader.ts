import { bytesAfter, isIntact, lengthOfRecord, recordHeadBytes } from './record-head.ts';
import { type Segment, type Segments, segmentHeadBytes } from './segments.ts';

/** Bytes of one read. Their records are indexed in well under a millisecond. */
const chunkBytes = 32 * 1024;
/** Shared by all readers, which is safe because no callback keeps a record. */
let chunk = Buffer.allocUnsafeSlow(chunkBytes);
const syncBytes = Buffer.alloc(4);

/** `record` is valid until this returns. */
export type EachRecord = (record: Buffer, segment: number, offset: number) => void;

/** Reads a log from its oldest segment on, and continues where it stopped. */
export class LogReader {
  readonly #segments: Segments;
  #segment: Segment | null = null;
  /** Once the next segment exists, the current one is final: it is read to its end once more, and then left. */
  #next: Segment | null = null;
  #offset = 0;
  #hasTail = false;
  /** The position of the reader before it last went back. */
  #furthest = { segment: 0, offset: 0 };
  /** Damaged records that were skipped. */
  damaged = 0;

  constructor(segments: Segments) {
    this.#segments = segments;
  }

  /** Whether the log ends with an incomplete write: it is under way, or its process was killed in it. */
  get hasTail(): boolean {
    return this.#hasTail;
  }

  /** The number of the segment that it is in; 0 before the first. */
  get segment(): number {
    return this.#segment?.number ?? 0;
  }

  /** Whether the reader is reading records for the second time. */
  get isRereading(): boolean {
    const { segment, offset } = this.#furthest;
    return (this.segment - segment || this.#offset - offset) < 0;
  }

  /** Goes back if a segment from `first` on was missing when it passed, and has been restored. Later changes may build on it. */
  rewindToRestored(first: number): void {
    const restored = this.#segments.openRestored(first, this.segment);
    if (restored === null) return;
    if (!this.isRereading) this.#furthest = { segment: this.segment, offset: this.#offset };
    this.#hasTail = false;
    this.#next = restored;
    this.#enterNext();
  }

  /**
   * Reads about `bytesMax` bytes at most; true when it has reached the end. `isQuick`: a segment without new records is taken for the
   * last one, which saves listing the folder of an idle log. `hasTime` is asked after each chunk that is not the last.
   */
  read(bytesMax: number, each: EachRecord, isQuick = false, hasTime = () => true): boolean {
    for (let left = bytesMax; left > 0;) {
      const { used, isAtEnd } = this.#readChunk(Math.min(bytesMax, chunkBytes), each);
      left -= used;
      if (!isAtEnd && !hasTime()) return false;
      if (!isAtEnd) continue;
      if (this.#next === null) {
        if (isQuick && left === bytesMax && this.#segment !== null) return true;
        this.#next = this.#segments.openAfter(this.segment);
        if (this.#next === null) return true;
      } else this.#enterNext();
    }
    return false;
  }

  #enterNext(): void {
    if (this.#hasTail && !this.isRereading) this.damaged += 1;
    this.#segment = this.#next;
    this.#next = null;
    this.#offset = segmentHeadBytes;
    this.#hasTail = false;
  }

  #readChunk(bytes: number, each: EachRecord): { readonly used: number; readonly isAtEnd: boolean } {
    const segment = this.#segment;
    if (segment === null) return { used: 0, isAtEnd: true };
    let damagedBytes = 0;
    for (let wanted = bytes; ;) {
      if (wanted > chunk.length) chunk = Buffer.allocUnsafeSlow(wanted);
      const available = this.#segments.files.readSync(segment.file, chunk, 0, wanted, this.#offset);
      const used = this.#deliverRecords(segment, available, each);
      this.#hasTail = used < available;
      if (used > 0 || available === 0) return { used, isAtEnd: used === available && available < wanted };
      const sound = findSound(segment, available);
      if (sound > 0 && sound === damagedBytes) return this.#skip(sound);
      // Damage counts when a second read shows it, too: the first may have overlapped a write.
      if (sound > 0) damagedBytes = sound;
      else if (available < wanted) return { used: 0, isAtEnd: true };
      else wanted = Math.max(2 * wanted, chunkBytes);
    }
  }

  #skip(bytes: number): { readonly used: number; readonly isAtEnd: false } {
    if (!this.isRereading) this.damaged += 1;
    this.#offset += bytes;
    return { used: bytes, isAtEnd: false };
  }

  /** Passes on the records of all complete writes at the start of the chunk, and returns their total size. */
  #deliverRecords(segment: Segment, available: number, each: EachRecord): number {
    let at = 0;
    for (;;) {
      const record = recordAt(segment, at, available);
      // The records of one write count together or not at all: a regenerated session never has two ids, nor none.
      if (record === null || at + record.length + bytesAfter(record) > available) return at;
      each(record, segment.number, this.#offset);
      segment.isDirty = true;
      at += record.length;
      this.#offset += record.length;
    }
  }
}

/** Null unless a complete, intact record begins at `at`. */
function recordAt({ sync }: Segment, at: number, available: number): Buffer | null {
  const length = at + recordHeadBytes > available ? null : lengthOfRecord(chunk, at, sync);
  if (length === null || at + length > available) return null;
  const record = chunk.subarray(at, at + length);
  return isIntact(record) ? record : null;
}

/** The offset of the first intact record in the chunk, or -1. */
function findSound(segment: Segment, available: number): number {
  syncBytes.writeUInt32LE(segment.sync);
  const read = chunk.subarray(0, available);
  let at = read.indexOf(syncBytes);
  while (at >= 0 && recordAt(segment, at, available) === null) at = read.indexOf(syncBytes, at + 1);
  return at;
}
