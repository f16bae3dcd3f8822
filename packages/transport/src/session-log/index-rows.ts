import { type RecordPosition, type SessionSummary, toSeconds } from './record-head.ts';

/** Where the newest record of a session is, and what is known without reading it. */
export interface IndexEntry extends RecordPosition, SessionSummary {
  /** The number that this process has given to the log. From 1. */
  readonly log: number;
}

/** The part of an entry that does not come from the head of its record. */
export type EntryLocation = Pick<IndexEntry, keyof RecordPosition | 'log' | 'touchedAt'>;

/** The prefix of an id that serves as its key. It omits the MAC and two of the 16 random bytes, and is still unique. */
export const keyBytes = 20;
export const keyWords = keyBytes / 4;

const logAt = keyWords;
const [segmentAt, offsetAt, lengthAt, baseAt, chainAt, versionAt, bytesAt, lifeAt] = [6, 7, 8, 9, 10, 11, 12, 13];
const [formerLifeAt, expiresAt] = [14, 15];
const rowWords = 20;
/** The last four words of a row, indexed as two 64-bit floats. */
const [epochAt, touchedAt] = [8, 9];
const deletedBit = 0x8000_0000;
const pageShift = 10;
const pageRows = 1 << pageShift;
const pageBytes = pageRows * rowWords * 4;

interface Page {
  readonly words: Uint32Array;
  readonly floats: Float64Array;
}

const wordOf = (row: number): number => (row & (pageRows - 1)) * rowWords;

/** The entries of the index, 80 bytes each, numbered from 1 without gaps. They are kept in pages, so that growth copies nothing. */
export class IndexRows {
  readonly #pages: Page[] = [];
  /** The number of rows, and so the number of the last one. */
  count = 0;

  get bytes(): number {
    return this.#pages.length * pageBytes;
  }

  /** Appends a row that has only its key, and returns its number. */
  add(key: Uint32Array): number {
    const row = this.count + 1;
    if (row >> pageShift === this.#pages.length) this.#pages.push(makePage());
    const { words } = this.#pageOf(row);
    for (let at = 0; at < keyWords; at += 1) words[wordOf(row) + at] = key[at] ?? 0;
    this.count = row;
    return row;
  }

  /** Removes a row. The last row takes its number. */
  remove(row: number): void {
    const [from, to] = [this.#pageOf(this.count).words, this.#pageOf(row).words];
    for (let at = 0; at < rowWords; at += 1) to[wordOf(row) + at] = from[wordOf(this.count) + at] ?? 0;
    this.count -= 1;
    // One empty page stays, so that a count near the end of a page does not allocate again and again.
    if (this.#pages.length > (this.count >> pageShift) + 2) this.#pages.pop();
  }

  keyWord(row: number, at: number): number {
    return this.#pageOf(row).words[wordOf(row) + at] ?? 0;
  }

  hasKey(row: number, key: Uint32Array): boolean {
    const { words } = this.#pageOf(row);
    const word = wordOf(row);
    for (let at = keyWords - 1; at >= 0; at -= 1) if (words[word + at] !== key[at]) return false;
    return true;
  }

  /** The key's words as little-endian bytes. */
  key(row: number): Uint8Array {
    const { words } = this.#pageOf(row);
    const key = new Uint8Array(keyBytes);
    for (let byte = 0; byte < keyBytes; byte += 1) {
      key[byte] = (words[wordOf(row) + (byte >> 2)] ?? 0) >>> (8 * (byte & 3));
    }
    return key;
  }

  chain(row: number): number {
    return this.#pageOf(row).words[wordOf(row) + chainAt] ?? 0;
  }

  /** Whether the session needs this segment of the log, or an earlier one. */
  needs(row: number, log: number, segment: number): boolean {
    const { words } = this.#pageOf(row);
    const word = wordOf(row);
    return ((words[word + logAt] ?? 0) & ~deletedBit) === log && (words[word + baseAt] ?? 0) <= segment;
  }

  read(row: number): IndexEntry {
    const { words, floats } = this.#pageOf(row);
    const word = wordOf(row);
    const log = words[word + logAt] ?? 0;
    return {
      log: log & ~deletedBit,
      segment: words[word + segmentAt] ?? 0,
      offset: words[word + offsetAt] ?? 0,
      length: words[word + lengthAt] ?? 0,
      base: words[word + baseAt] ?? 0,
      chain: words[word + chainAt] ?? 0,
      version: words[word + versionAt] ?? 0,
      bytes: words[word + bytesAt] ?? 0,
      lifeSeconds: words[word + lifeAt] ?? 0,
      formerLifeSeconds: words[word + formerLifeAt] ?? 0,
      expiresAt: 1_000 * (words[word + expiresAt] ?? 0),
      epoch: floats[(word >> 1) + epochAt] ?? 0,
      touchedAt: floats[(word >> 1) + touchedAt] ?? 0,
      isDeleted: log >= deletedBit,
    };
  }

  write(row: number, location: EntryLocation, summary: SessionSummary): void {
    const { words, floats } = this.#pageOf(row);
    const word = wordOf(row);
    words[word + logAt] = summary.isDeleted ? location.log | deletedBit : location.log;
    words[word + segmentAt] = location.segment;
    words[word + offsetAt] = location.offset;
    words[word + lengthAt] = location.length;
    words[word + baseAt] = summary.base;
    words[word + chainAt] = summary.chain;
    words[word + versionAt] = summary.version;
    words[word + bytesAt] = summary.bytes;
    words[word + lifeAt] = summary.lifeSeconds;
    words[word + formerLifeAt] = summary.formerLifeSeconds;
    words[word + expiresAt] = toSeconds(summary.expiresAt);
    floats[(word >> 1) + epochAt] = summary.epoch;
    floats[(word >> 1) + touchedAt] = location.touchedAt;
  }

  /** Ignores a use that is older than the recorded one. */
  touch(row: number, usedAt: number): void {
    const { floats } = this.#pageOf(row);
    const float = (wordOf(row) >> 1) + touchedAt;
    if (usedAt > (floats[float] ?? 0)) floats[float] = usedAt;
  }

  #pageOf(row: number): Page {
    return this.#pages[row >> pageShift] as Page;
  }
}

/** No thread shares a page. V8 starts a full collection for every few megabytes of new ArrayBuffers, but does not count shared ones. */
function makePage(): Page {
  const buffer = new SharedArrayBuffer(pageBytes);
  return { words: new Uint32Array(buffer), floats: new Float64Array(buffer) };
}
