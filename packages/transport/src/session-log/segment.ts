import { randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';

/**
 * A segment is one file of a log: a 32-byte head, then records. Segments are numbered consecutively. Compaction deletes the oldest after
 * rewriting its live records.
 */

/** Goes up when an earlier version could not read the records. The head of a segment is the same in all formats. */
export const logFormat = 1;
export const segmentHeadBytes = 32;

const magic = Buffer.from('LIMPETSL', 'latin1');
const formatAt = 8;
const syncAt = 12;
const sumAt = 28;
const namePattern = /^[0-9]{8,15}\.log$/;

export const segmentName = (number: number): string => `${String(number).padStart(8, '0')}.log`;

export const parseSegmentName = (name: string): number | null =>
  namePattern.test(name) ? Number(name.slice(0, -'.log'.length)) : null;

/**
 * `sync` is a marker at the start of every record, by which a reader finds the next record after damage. It is random, so that a user
 * cannot fake a record inside session data.
 */
export function makeSegmentHead(): { readonly head: Buffer; readonly sync: number } {
  const head = Buffer.alloc(segmentHeadBytes);
  magic.copy(head);
  head.writeUInt16LE(logFormat, formatAt);
  const sync = randomBytes(4).readUInt32LE(0) | 1;
  head.writeUInt32LE(sync >>> 0, syncAt);
  head.writeUInt32LE(crc32(head.subarray(0, sumAt)), sumAt);
  return { head, sync: sync >>> 0 };
}

export type SegmentHead =
  | { readonly kind: 'segment'; readonly sync: number; readonly isDamaged: boolean }
  /** The head is still being written, or its writer was killed before finishing it. */
  | { readonly kind: 'unfinished' }
  | { readonly kind: 'unreadable'; readonly why: string };

/** `head`: the start of the file, with the first four bytes of the first record where there is one. */
export function parseSegmentHead(head: Buffer): SegmentHead {
  if (head.length < segmentHeadBytes) return { kind: 'unfinished' };
  if (head.readUInt32LE(sumAt) !== crc32(head.subarray(0, sumAt))) {
    const at = head.length >= segmentHeadBytes + 4 ? segmentHeadBytes : syncAt;
    return { kind: 'segment', sync: head.readUInt32LE(at), isDamaged: true };
  }
  const format = head.readUInt16LE(formatAt);
  if (format !== logFormat) {
    return { kind: 'unreadable', why: `it has format ${format}, and this version of Limpet reads format ${logFormat}` };
  }
  return { kind: 'segment', sync: head.readUInt32LE(syncAt), isDamaged: false };
}
