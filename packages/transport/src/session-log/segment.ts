import { randomBytes } from 'node:crypto';
import { crc32 } from 'node:zlib';

/*
 * A segment is a file of a log: a head of 32 bytes, then records. The numbers of a log's segments go up by one; the oldest are deleted when
 * what is live in them has been written anew.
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

/** The number of the segment that is called so; null when it is none. */
export const parseSegmentName = (name: string): number | null =>
  namePattern.test(name) ? Number(name.slice(0, -'.log'.length)) : null;

/** `sync` begins every record of the segment: behind damage the next one is found by it. Random, so that no user can write one into a session. */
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
  /** It is being written, or its writer was killed in that. */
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
