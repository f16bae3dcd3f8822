import type {
  Commit,
  Encoded,
  KeyName,
  RequestId,
  RequestLogEntry,
  SessionId,
  SessionRecord,
  StoredResponse,
  VersionStamp,
  ViewNumber,
} from '@limpet/core';
import type { Premise } from '@limpet/session';
import type { CommitName } from '../rules/ownership.ts';

/** Room for a session with a full request log. When the buffer first grows, V8 discards the compiled code of all writers. */
const bytesAtFirst = 192 * 1024;
/** Up to this length, a loop in JavaScript is faster than the native call of `Buffer.write`. */
const shortText = 48;
/** Set in the length of a text that is written as UTF-16: UTF-8 cannot hold half of a surrogate pair. */
export const wideBit = 2 ** 31;

/** Appends values to a buffer that is reused for the next record. */
export class ByteWriter {
  #buffer = Buffer.allocUnsafeSlow(bytesAtFirst);
  #view = new DataView(this.#buffer.buffer);
  #at = 0;

  get length(): number {
    return this.#at;
  }

  /** The result is valid only until the next write. */
  from(begin: number): Buffer {
    return this.#buffer.subarray(begin, this.#at);
  }

  clear(): void {
    this.#at = 0;
  }

  /** Reserves bytes that the caller fills in later. */
  skip(bytes: number): void {
    this.#reserve(bytes);
    this.#at += bytes;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#buffer[this.#at++] = value;
  }

  /** 0 to 2³² − 1. */
  count(value: number): void {
    this.#reserve(4);
    this.#view.setUint32(this.#at, value, true);
    this.#at += 4;
  }

  number(value: number): void {
    this.#reserve(8);
    this.#view.setFloat64(this.#at, value, true);
    this.#at += 8;
  }

  text(value: string): void {
    const { length } = value;
    this.#reserve(4 + 3 * length);
    const begin = this.#at + 4;
    let at = begin;
    if (length <= shortText) {
      const buffer = this.#buffer;
      for (let index = 0; index < length; index += 1) {
        const code = value.charCodeAt(index);
        if (code > 0x7f) {
          at = begin;
          break;
        }
        buffer[at++] = code;
      }
    }
    const isWritten = at - begin === length;
    const isWide = !isWritten && /\p{Surrogate}/u.test(value);
    if (!isWritten) at = begin + this.#buffer.write(value, begin, isWide ? 'utf16le' : 'utf8');
    this.#view.setUint32(this.#at, at - begin + (isWide ? wideBit : 0), true);
    this.#at = at;
  }

  bytes(value: Uint8Array): void {
    this.count(value.length);
    this.#reserve(value.length);
    this.#buffer.set(value, this.#at);
    this.#at += value.length;
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafeSlow(Math.max(2 * this.#buffer.length, this.#at + bytes));
    this.#buffer.copy(larger, 0, 0, this.#at);
    this.#buffer = larger;
    this.#view = new DataView(larger.buffer);
  }
}

/** Reads the output of ByteWriter. Throws a RangeError on truncated input. Results share no memory with the buffer. */
export class ByteReader {
  readonly #buffer: Buffer;
  #at: number;

  constructor(buffer: Buffer, at = 0) {
    this.#buffer = buffer;
    this.#at = at;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#buffer.length;
  }

  byte(): number {
    return this.#buffer.readUInt8(this.#skip(1));
  }

  count(): number {
    return this.#buffer.readUInt32LE(this.#skip(4));
  }

  number(): number {
    return this.#buffer.readDoubleLE(this.#skip(8));
  }

  text(): string {
    const count = this.count();
    const length = count >= wideBit ? count - wideBit : count;
    const begin = this.#skip(length);
    return this.#buffer.toString(count >= wideBit ? 'utf16le' : 'utf8', begin, begin + length);
  }

  bytes(): Uint8Array {
    const length = this.count();
    const begin = this.#skip(length);
    // Copy, because the value may live for hours and must not hold on to the read buffer. A Buffer, like the values that
    // requests write: at a second shape, V8 would discard the compiled code that handles them.
    const copy = Buffer.alloc(length);
    copy.set(this.#buffer.subarray(begin, begin + length));
    return copy;
  }

  /** Reads a count, then that many values. */
  list<Value>(read: () => Value): Value[] {
    const count = this.count();
    // An array of its own, so that it has the shape of the empty arrays that requests commit.
    if (count === 0) return [];
    const values: Value[] = [];
    for (let left = count; left > 0; left -= 1) values.push(read());
    return values;
  }

  #skip(bytes: number): number {
    const at = this.#at;
    if (at + bytes > this.#buffer.length) throw new RangeError(`the record ends at byte ${this.#buffer.length}`);
    this.#at = at + bytes;
    return at;
  }
}

/** The field order is the file format. Add new fields at the end, and raise `logFormat` in segments.ts. */

/** A commit with the other inputs that a reader needs to replay it. */
export interface LoggedChange {
  readonly mark: VersionStamp;
  readonly commit: Commit;
  /** Requests logged before this time are forgotten. */
  readonly keptFrom: number;
}

export function writeChange(to: ByteWriter, { mark, commit, keptFrom }: LoggedChange): void {
  writeMark(to, mark);
  to.number(keptFrom);
  writeCommit(to, commit);
}

export const readChange = (from: ByteReader): LoggedChange => {
  const mark = readMark(from);
  const keptFrom = from.number();
  return { mark, keptFrom, commit: readCommit(from) };
};

export function writeCommit(to: ByteWriter, commit: Commit): void {
  to.text(commit.request);
  to.count(commit.ordinal);
  to.number(commit.at);
  to.byte(commit.destroy ? 1 : 0);
  writeAttributes(to, commit.change.set);
  writeTexts(to, commit.change.remove);
  writeTexts(to, commit.carries);
  writeResponse(to, commit.response);
  writeKept(to, commit.kept);
  to.byte(commit.create === null ? 0 : 1);
  if (commit.create !== null) {
    to.number(commit.create.createdAt);
    to.number(commit.create.expiresAt);
  }
  to.text(commit.replaces ?? '');
}

export function readCommit(from: ByteReader): Commit {
  const request = from.text() as RequestId;
  const ordinal = from.count();
  const at = from.number();
  const destroy = from.byte() === 1;
  const set = readAttributes(from);
  const remove = from.list(() => from.text());
  const carries = from.list(() => from.text() as RequestId);
  const response = readResponse(from);
  const kept = readKept(from);
  const create = from.byte() === 0 ? null : { createdAt: from.number(), expiresAt: from.number() };
  const replaces = from.text();
  return {
    request,
    ordinal,
    change: { set, remove },
    destroy,
    carries,
    response,
    kept,
    create,
    replaces: replaces === '' ? null : (replaces as SessionId),
    at,
  };
}

export function writeWhole(to: ByteWriter, record: SessionRecord): void {
  writeMark(to, record.mark);
  to.byte(record.deleted ? 1 : 0);
  to.number(record.createdAt);
  to.number(record.expiresAt);
  to.number(record.touchedAt);
  writeAttributes(to, record.attributes);
  to.count(record.log.length);
  for (const entry of record.log) {
    to.text(entry.request);
    to.byte(entry.state === 'committed' ? 1 : 0);
    to.count(entry.version);
    to.count(entry.commits);
    to.number(entry.at);
    writeResponse(to, entry.response);
  }
  writeKept(to, record.kept);
}

export function readWhole(from: ByteReader, id: SessionId): SessionRecord {
  const mark = readMark(from);
  const deleted = from.byte() === 1;
  const [createdAt, expiresAt, touchedAt] = [from.number(), from.number(), from.number()];
  const attributes = readAttributes(from);
  const log = from.list((): RequestLogEntry => {
    const request = from.text() as RequestId;
    const state = from.byte() === 1 ? 'committed' : 'carried';
    const [version, commits, at] = [from.count(), from.count(), from.number()];
    return { request, state, version, commits, response: readResponse(from), at };
  });
  const kept = readKept(from);
  return { id, mark, attributes, deleted, createdAt, expiresAt, touchedAt, log, kept };
}

export function writeMark(to: ByteWriter, { version, view, by }: VersionStamp): void {
  to.count(version);
  writeView(to, view);
  to.text(by);
}

export const readMark = (from: ByteReader): VersionStamp => ({
  version: from.count(),
  view: readView(from),
  by: from.text(),
});

export function writeView(to: ByteWriter, { term, number }: ViewNumber): void {
  to.number(term);
  to.count(number);
}

/** `Math.trunc` makes a small integer of the double, so that the result has the shape of every other view number. */
export const readView = (from: ByteReader): ViewNumber => ({ term: Math.trunc(from.number()), number: from.count() });

function writeAttributes(to: ByteWriter, attributes: ReadonlyMap<string, Encoded>): void {
  to.count(attributes.size);
  for (const [name, value] of attributes) {
    to.text(name);
    to.bytes(value);
  }
}

const readAttributes = (from: ByteReader): Map<string, Encoded> =>
  new Map(from.list((): [string, Encoded] => [from.text(), from.bytes()]));

function writeTexts(to: ByteWriter, texts: readonly string[]): void {
  to.count(texts.length);
  for (const text of texts) to.text(text);
}

function writeResponse(to: ByteWriter, response: Uint8Array | null): void {
  to.byte(response === null ? 0 : 1);
  if (response !== null) to.bytes(response);
}

const readResponse = (from: ByteReader): Uint8Array | null => (from.byte() === 0 ? null : from.bytes());

function writeKept(to: ByteWriter, kept: readonly StoredResponse[]): void {
  to.count(kept.length);
  for (const entry of kept) {
    to.text(entry.key);
    to.text(entry.print);
    to.text(entry.request);
    to.byte(entry.state === 'committed' ? 1 : 0);
    to.number(entry.until);
    writeResponse(to, entry.response);
  }
}

const readKept = (from: ByteReader): StoredResponse[] =>
  from.list((): StoredResponse => {
    const [key, print, request] = [from.text() as KeyName, from.text(), from.text() as RequestId];
    const state = from.byte() === 1 ? 'committed' : 'carried';
    return { key, print, request, state, until: from.number(), response: readResponse(from) };
  });

/** A message in a worker's log, for the workers that follow it. */
export type Note =
  /** Asks the other workers to end all sessions whose `attribute` has this value. */
  | {
      readonly kind: 'end-all';
      readonly view: ViewNumber;
      readonly sequence: number;
      readonly attribute: string;
      readonly value: Encoded;
    }
  /** The reply to `end-all`. `isWhole`: the worker has checked all its sessions in the requested view, and ended every match. */
  | {
      readonly kind: 'ended-all';
      readonly to: string;
      readonly sequence: number;
      readonly sessions: number;
      readonly isWhole: boolean;
    }
  /** These requests run here on a session that has moved. They may still change it. */
  | { readonly kind: 'running'; readonly id: SessionId; readonly requests: readonly RequestId[] }
  /** A request listed in `running` has ended. */
  | { readonly kind: 'finished'; readonly id: SessionId; readonly request: RequestId }
  /** A change by such a request, for the session's new primary to commit. */
  | {
      readonly kind: 'forward';
      readonly id: SessionId;
      readonly view: ViewNumber;
      readonly sequence: number;
      readonly commit: Commit;
      /** The change before it, if that is not settled yet. This one builds on it. */
      readonly follows: CommitName | null;
      /** The version that the change was made on. */
      readonly base: VersionStamp;
      /** The base version of the session that `commit.replaces` replaces. */
      readonly replacedBase: VersionStamp | null;
      /** If they are met, the change may also be added to a newer version. Null: it may not. */
      readonly premises: readonly Premise[] | null;
    }
  /** The result of a `forward` of the member with this address. */
  | {
      readonly kind: 'settled';
      readonly to: string;
      readonly sequence: number;
      readonly verdict: 'safe' | 'refused' | 'gone';
      /** The version that the commit created. */
      readonly mark: VersionStamp | null;
    };

/** Files store the index in this list, so add new kinds at the end. */
const kinds = ['end-all', 'ended-all', 'running', 'finished', 'forward', 'settled'] as const;
const verdicts = ['safe', 'refused', 'gone'] as const;

export function writeNote(to: ByteWriter, note: Note): void {
  to.byte(kinds.indexOf(note.kind));
  switch (note.kind) {
    case 'end-all':
      writeView(to, note.view);
      to.count(note.sequence);
      to.text(note.attribute);
      to.bytes(note.value);
      return;
    case 'ended-all':
      to.text(note.to);
      to.count(note.sequence);
      to.count(note.sessions);
      to.byte(note.isWhole ? 1 : 0);
      return;
    case 'running':
      to.text(note.id);
      to.count(note.requests.length);
      for (const request of note.requests) to.text(request);
      return;
    case 'finished':
      to.text(note.id);
      to.text(note.request);
      return;
    case 'forward':
      to.text(note.id);
      writeView(to, note.view);
      to.count(note.sequence);
      writeCommit(to, note.commit);
      writeFollows(to, note.follows);
      writeMark(to, note.base);
      writeMarkOrNull(to, note.replacedBase);
      if (note.premises !== null) writePremises(to, note.premises);
      return;
    case 'settled':
      to.text(note.to);
      to.count(note.sequence);
      to.byte(verdicts.indexOf(note.verdict));
      writeMarkOrNull(to, note.mark);
  }
}

/** Throws for a kind that this version does not know. */
export function readNote(from: ByteReader): Note {
  const kind = kinds[from.byte()];
  switch (kind) {
    case 'end-all':
      return { kind, view: readView(from), sequence: from.count(), attribute: from.text(), value: from.bytes() };
    case 'ended-all':
      return { kind, to: from.text(), sequence: from.count(), sessions: from.count(), isWhole: from.byte() === 1 };
    case 'running':
      return { kind, id: from.text() as SessionId, requests: from.list(() => from.text() as RequestId) };
    case 'finished':
      return { kind, id: from.text() as SessionId, request: from.text() as RequestId };
    case 'forward': {
      const [id, view, sequence] = [from.text() as SessionId, readView(from), from.count()];
      return {
        kind,
        id,
        view,
        sequence,
        commit: readCommit(from),
        follows:
          from.byte() === 0 ? null : { request: from.text() as RequestId, ordinal: from.count(), at: from.number() },
        base: readMark(from),
        replacedBase: readMarkOrNull(from),
        premises: from.isAtEnd
          ? null
          : from.list(() => [from.text(), from.byte() === 0 ? null : from.bytes()] as const),
      };
    }
    case 'settled': {
      const [to, sequence, verdict] = [from.text(), from.count(), verdicts[from.byte()] ?? 'refused'];
      return { kind, to, sequence, verdict, mark: readMarkOrNull(from) };
    }
    default:
      throw new RangeError('a newer version of Limpet wrote it');
  }
}

function writeFollows(to: ByteWriter, follows: CommitName | null): void {
  to.byte(follows === null ? 0 : 1);
  if (follows === null) return;
  to.text(follows.request);
  to.count(follows.ordinal);
  to.number(follows.at);
}

/** They come last, where a worker of an earlier release neither writes nor reads anything. */
function writePremises(to: ByteWriter, premises: readonly Premise[]): void {
  to.count(premises.length);
  for (const [name, value] of premises) {
    to.text(name);
    to.byte(value === null ? 0 : 1);
    if (value !== null) to.bytes(value);
  }
}

function writeMarkOrNull(to: ByteWriter, mark: VersionStamp | null): void {
  to.byte(mark === null ? 0 : 1);
  if (mark !== null) writeMark(to, mark);
}

const readMarkOrNull = (from: ByteReader): VersionStamp | null => (from.byte() === 0 ? null : readMark(from));
