import { type FileHandle, open } from 'node:fs/promises';
import { serialize } from 'node:v8';
import { crc32 } from 'node:zlib';
import {
  messageOf,
  type RequestLogEntry,
  type SessionRecord,
  type StoredResponse,
  type ViewNumber,
  type WorkingRecord,
  workingRecord,
} from '@limpet/core';
import { deserialize } from '@limpet/transport';

/**
 * The file in which a worker of contract 1 saved its sessions at a full stop. It is only read. Numbers are big-endian.
 *
 * Header, 64 bytes: magic (8) · format (2) · V8's serialisation version (1) · 0 (1) · key id (4) · view, term (8) and
 * number (8) · records (4) · sessions (4) · bytes of the whole file (8) · milliseconds since the epoch (8) · 0 (4) ·
 * CRC-32 of what precedes (4). It is written last.
 *
 * Then the records: bytes of the body (4) · CRC-32 of the body (4) · CRC-32 of these 8 bytes (4) · body: the id (40),
 * then a value as `v8.serialize` writes it.
 *
 * A checksum of its own on each length lets a reader skip a damaged body and go on with the next record.
 */
export const sessionFileFormat = 1;

const fileNamePattern = /^n\d+\.\d+\.(?:app|keeper)\.sessions$/;

/** False for unfinished files and files that were set aside, which have other names. */
export const isSessionFileName = (name: string): boolean => fileNamePattern.test(name);

export const headerBytes = 64;
export const recordHeadBytes = 12;
export const idBytes = 40;
/** Ample for a session of 1 MB with its stored responses. */
export const recordBytesMax = 16 * 1024 * 1024;

const magic = Buffer.from('LIMPETSF', 'latin1');
const formatAt = 8;
const wireAt = 10;
const keyAt = 12;
const termAt = 16;
const numberAt = 24;
const recordsAt = 32;
const sessionsAt = 36;
const bytesAt = 40;
const savedAt = 48;
const aheadAt = 56;
const sumAt = 60;

/** Values written by a newer V8 may not be readable by an older one; the other way round they always are. */
const wireVersion = serialize(null)[1] ?? 0;

export interface SessionFileHeader {
  readonly keyId: number;
  /** The newest view of the writer. */
  readonly view: { readonly term: number; readonly number: number };
  readonly records: number;
  /** How many of them are sessions that the writer was primary of. */
  readonly sessions: number;
  readonly bytes: number;
  /** Milliseconds since the epoch. */
  readonly savedAt: number;
  /** How far the cluster clock was ahead of the wall clock. The file stores whole seconds. */
  readonly aheadMs: number;
}

export type ParsedHeader =
  | { readonly kind: 'header'; readonly header: SessionFileHeader }
  /** The file has a format that this version cannot read. */
  | { readonly kind: 'unknown'; readonly why: string }
  | { readonly kind: 'damaged'; readonly why: string };

/** The magic and the format number have the same offsets in every format. */
export function parseHeader(buffer: Buffer): ParsedHeader {
  if (buffer.length < headerBytes) return { kind: 'damaged', why: `it has only ${buffer.length} bytes` };
  if (!buffer.subarray(0, magic.length).equals(magic))
    return { kind: 'damaged', why: 'it does not begin like a session file' };
  const format = buffer.readUInt16BE(formatAt);
  const isSound = buffer.readUInt32BE(sumAt) === crc32(buffer.subarray(0, sumAt));
  if (format !== sessionFileFormat) {
    const why = `it has format ${format}, and this version of Limpet reads format ${sessionFileFormat}`;
    return { kind: 'unknown', why };
  }
  if (!isSound) return { kind: 'damaged', why: 'its header does not match its checksum' };
  const wire = buffer.readUInt8(wireAt);
  if (wire > wireVersion) return { kind: 'unknown', why: `a newer version of Node wrote it (V8 format ${wire})` };
  return {
    kind: 'header',
    header: {
      keyId: buffer.readUInt32BE(keyAt),
      view: {
        term: Number(buffer.readBigUInt64BE(termAt)),
        number: Number(buffer.readBigUInt64BE(numberAt)),
      },
      records: buffer.readUInt32BE(recordsAt),
      sessions: buffer.readUInt32BE(sessionsAt),
      bytes: Number(buffer.readBigUInt64BE(bytesAt)),
      savedAt: Number(buffer.readBigUInt64BE(savedAt)),
      aheadMs: 1_000 * buffer.readInt32BE(aheadAt),
    },
  };
}

/** Null if the head is damaged. The start of the next record is then unknown. */
export function parseRecordHead(head: Buffer): { readonly bytes: number; readonly sum: number } | null {
  if (head.readUInt32BE(8) !== crc32(head.subarray(0, 8))) return null;
  const bytes = head.readUInt32BE(0);
  return bytes < idBytes || bytes > recordBytesMax ? null : { bytes, sum: head.readUInt32BE(4) };
}

/** A record of a session file of contract 1. `custody`: the view of the last write that its node accepted. */
export interface SavedSession {
  readonly custody: ViewNumber;
  /** The earliest files have no request log and no stored responses. */
  readonly record: Omit<SessionRecord, 'log' | 'kept'> & {
    readonly log?: readonly Saved<RequestLogEntry>[];
    readonly kept?: readonly Saved<StoredResponse>[];
  };
}

/** The files spell a response `answer`. */
type Saved<Entry> = Omit<Entry, 'response'> & { readonly answer: Uint8Array | null };

export function recordOfSaved({ record }: SavedSession, touchedAt: number): WorkingRecord {
  const log = (record.log ?? []).map(({ answer, ...entry }) => ({ ...entry, response: answer }));
  const kept = (record.kept ?? []).map(({ answer, ...entry }) => ({ ...entry, response: answer }));
  return workingRecord({ ...record, log, kept, touchedAt });
}

/** Why `value`, read from a saved file, is not the session `id`; null when it is one. */
export function whyNotSaved(value: unknown, id: string): string | null {
  const { custody, record } = Object(value) as Partial<SavedSession>;
  if (!isViewNumber(custody)) return 'it has no custody';
  const { mark, attributes, deleted, createdAt, expiresAt } = Object(record) as Partial<SessionRecord>;
  if (record?.id !== id) return 'it is of another session';
  if (!isCount(mark?.version) || !isViewNumber(mark?.view) || typeof mark?.by !== 'string') return 'it has no mark';
  if (typeof deleted !== 'boolean' || !isCount(createdAt) || !isCount(expiresAt)) return 'it has no dates';
  const { touchedAt, log, kept } = record;
  if (touchedAt !== undefined && !isCount(touchedAt)) return 'it has no dates';
  if (!isListOrMissing(log) || !isListOrMissing(kept)) return 'its log is none';
  if (!(attributes instanceof Map)) return 'it has no attributes';
  for (const [name, bytes] of attributes) {
    if (typeof name !== 'string' || !(bytes instanceof Uint8Array)) return 'it has an attribute that is none';
  }
  return null;
}

const isListOrMissing = (value: unknown): boolean => value === undefined || Array.isArray(value);
const isCount = (value: unknown): boolean => typeof value === 'number' && Number.isFinite(value) && value >= 0;
const isViewNumber = (value: unknown): boolean => {
  const { term, number } = Object(value) as Partial<ViewNumber>;
  return isCount(term) && isCount(number);
};

/** The size of one read. A larger record is read whole. */
const chunkBytes = 256 * 1024;

export interface ReadOutcome {
  /** Null if the header is unreadable. */
  readonly header: SessionFileHeader | null;
  /** The number of damaged or missing records. */
  readonly lost: number;
  /** The first thing wrong with the file, in words; null when nothing is. */
  readonly why: string | null;
}

/**
 * Reads a session file record by record. `each` gets the id and a function that decodes the value or throws. It returns why the record is
 * invalid, or null. A damaged record is skipped, but a damaged length makes the rest of the file unreadable. Never rejects.
 */
export async function readSessionFile(
  path: string,
  each: (id: string, read: () => unknown) => string | null,
): Promise<ReadOutcome> {
  try {
    await using file = await open(path, 'r');
    return await readRecords(new FileBytes(file), (await file.stat()).size, each);
  } catch (error) {
    return { header: null, lost: 0, why: messageOf(error) };
  }
}

async function readRecords(
  bytes: FileBytes,
  size: number,
  each: (id: string, read: () => unknown) => string | null,
): Promise<ReadOutcome> {
  const parsed = parseHeader((await bytes.read(headerBytes)) ?? Buffer.alloc(0));
  if (parsed.kind !== 'header') return { header: null, lost: 0, why: parsed.why };
  const { header } = parsed;
  let why = size === header.bytes ? null : `it has ${size} bytes, ${header.bytes} were written`;
  let lost = 0;
  for (let at = 1; at <= header.records; at += 1) {
    const place = `record ${at} of ${header.records}`;
    const head = await bytes.read(recordHeadBytes);
    const found = head === null ? null : parseRecordHead(head);
    const body = found === null ? null : await bytes.read(found.bytes);
    if (found === null || body === null) {
      why ??= `the length of ${place} does not match its checksum`;
      return { header, lost: lost + header.records - at + 1, why };
    }
    const problem = crc32(body) === found.sum ? tryEach(body, each) : 'it does not match its checksum';
    if (problem === null) continue;
    lost += 1;
    why ??= `${place} cannot be used: ${problem}`;
  }
  return { header, lost, why };
}

function tryEach(body: Buffer, each: (id: string, read: () => unknown) => string | null): string | null {
  try {
    return each(body.toString('latin1', 0, idBytes), () => deserialize(body.subarray(idBytes)));
  } catch (error) {
    return messageOf(error);
  }
}

/** Reads a file sequentially, with only one chunk in memory. */
class FileBytes {
  readonly #file: FileHandle;
  #buffer: Buffer = Buffer.alloc(0);
  #at = 0;

  constructor(file: FileHandle) {
    this.#file = file;
  }

  /** The next `count` bytes, valid until the next call; null when the file ends before. */
  async read(count: number): Promise<Buffer | null> {
    while (this.#buffer.length - this.#at < count) {
      const rest = this.#buffer.subarray(this.#at);
      const fresh = Buffer.allocUnsafe(Math.max(chunkBytes, count));
      rest.copy(fresh);
      const { bytesRead } = await this.#file.read(fresh, rest.length, fresh.length - rest.length, null);
      if (bytesRead === 0) return null;
      this.#buffer = fresh.subarray(0, rest.length + bytesRead);
      this.#at = 0;
    }
    this.#at += count;
    return this.#buffer.subarray(this.#at - count, this.#at);
  }
}
