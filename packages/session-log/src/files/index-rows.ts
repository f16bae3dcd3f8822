import {
  type EvictionClass,
  type RecordPosition,
  restingBytesMax,
  type SessionSummary,
  toSeconds,
} from './record-head.ts';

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
const [formerLifeAt, expiresAt, sizeAt, askedAt] = [14, 15, 16, 17];
const rowWords = 22;
/** The last four words of a row, indexed as two 64-bit floats. */
const [epochAt, touchedAt] = [9, 10];
/** These share a word with the number of the log. */
const [deletedBit, evictableBit, returnedBit, provisionalBit] = [1 << 29, 1 << 28, 1 << 27, 1 << 26];
/** What housekeeping has found: that it need not look at the row before it is due, and that this process is the session's buddy. */
const [checkedBit, buddyBit] = [1 << 25, 1 << 24];
const checkBits = checkedBit | buddyBit;
const logMask = buddyBit - 1;
const pageShift = 10;
const pageRows = 1 << pageShift;
const rowsBytes = pageRows * rowWords * 4;
const pageBytes = rowsBytes + pageRows * 4;
const neverDue = 2 ** 32 - 1;

interface Page {
  readonly words: Uint32Array;
  readonly floats: Float64Array;
  /** When housekeeping has to look at each row, in Unix seconds. Apart from the rows, so that a search reads little memory. */
  readonly dues: Uint32Array;
  /** No row of the page is due earlier. */
  firstDue: number;
}

/**
 * What housekeeping has found a session to be. `buddy`: this process is its buddy. `expired`: it has expired at another primary, as far as
 * is known here, so a later use has to be looked at.
 */
export type Standing = 'buddy' | 'expired' | 'other';

const standingBits: Readonly<Record<Standing, number>> = { buddy: checkBits, expired: 0, other: checkedBit };

/** A few entries of the request log, such as one click leaves. */
const smallSurplusBytes = 256;

/** How much a rewrite would free once nobody can ask for the session's requests and responses: 0 is nothing, 1 a little, and 2 more. */
export function surplusOf({
  askedUntil,
  size,
  bytes,
}: Pick<SessionSummary, 'askedUntil' | 'size' | 'bytes'>): 0 | 1 | 2 {
  const surplusBytes = askedUntil === 0 ? 0 : size - bytes - restingBytesMax;
  if (surplusBytes <= 0) return 0;
  return surplusBytes <= smallSurplusBytes ? 1 : 2;
}

const wordOf = (row: number): number => (row & (pageRows - 1)) * rowWords;

/** The entries of the index, 92 bytes each, numbered from 1 without gaps. They are kept in pages, so that growth copies nothing. */
export class IndexRows {
  readonly #pages: Page[] = [];
  /** The number of rows, and so the number of the last one. */
  count = 0;
  /** The number of rows whose standing is `buddy`. */
  buddies = 0;

  get bytes(): number {
    return this.#pages.length * pageBytes;
  }

  /** Appends a row that has only its key, and returns its number. */
  add(key: Uint32Array): number {
    const row = this.count + 1;
    if (row >> pageShift === this.#pages.length) this.#pages.push(makePage());
    const { words } = this.#pageOf(row);
    for (let at = 0; at < keyWords; at += 1) words[wordOf(row) + at] = key[at] ?? 0;
    words[wordOf(row) + logAt] = 0;
    this.count = row;
    return row;
  }

  /** Removes a row. The last row takes its number. */
  remove(row: number): void {
    this.schedule(row, this.#pageOf(this.count).dues[this.count & (pageRows - 1)] ?? 0, 'other');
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
    return ((words[word + logAt] ?? 0) & logMask) === log && (words[word + baseAt] ?? 0) <= segment;
  }

  /** Whether the session is in this log, and `evictionClassOf` would give this class. It allocates nothing. */
  isOfClass(row: number, log: number, wanted: EvictionClass): boolean {
    const word = (this.#pageOf(row).words[wordOf(row) + logAt] ?? 0) & ~checkBits;
    if (wanted === 'returned') return word === (log | evictableBit | returnedBit);
    return word === (log | evictableBit) || (word & ~evictableBit) === (log | provisionalBit);
  }

  hasReturned(row: number): boolean {
    return ((this.#pageOf(row).words[wordOf(row) + logAt] ?? 0) & returnedBit) !== 0;
  }

  touchedAt(row: number): number {
    return this.#pageOf(row).floats[(wordOf(row) >> 1) + touchedAt] ?? 0;
  }

  read(row: number): IndexEntry {
    const { words, floats } = this.#pageOf(row);
    const word = wordOf(row);
    const log = words[word + logAt] ?? 0;
    return {
      log: log & logMask,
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
      size: words[word + sizeAt] ?? 0,
      askedUntil: 1_000 * (words[word + askedAt] ?? 0),
      isDeleted: (log & deletedBit) !== 0,
      isEvictable: (log & evictableBit) !== 0,
      hasReturned: (log & returnedBit) !== 0,
      isProvisional: (log & provisionalBit) !== 0,
    };
  }

  write(row: number, location: EntryLocation, summary: SessionSummary): void {
    const { words, floats } = this.#pageOf(row);
    const word = wordOf(row);
    if (this.#mayBeDueEarlier(row, location, summary)) this.#setDue(row, 0);
    words[word + logAt] =
      ((words[word + logAt] ?? 0) & checkBits) |
      location.log |
      (summary.isDeleted ? deletedBit : 0) |
      (summary.isEvictable ? evictableBit : 0) |
      (summary.hasReturned ? returnedBit : 0) |
      (summary.isProvisional ? provisionalBit : 0);
    words[word + sizeAt] = summary.size;
    words[word + askedAt] = toSeconds(summary.askedUntil);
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

  /** False for the usual change of a session, which only puts its expiry off. */
  #mayBeDueEarlier(row: number, { length }: EntryLocation, summary: SessionSummary): boolean {
    const [{ words }, word] = [this.#pageOf(row), wordOf(row)];
    const isChecked = ((words[word + logAt] ?? 0) & checkedBit) !== 0;
    const isWhole = summary.chain === length;
    if (!isChecked || isWhole || summary.isDeleted || summary.lifeSeconds !== words[word + lifeAt]) return true;
    const surplus = surplusOf(summary);
    return surplus > 0 && surplus > this.#surplusOf(row);
  }

  #surplusOf(row: number): number {
    const [{ words }, word] = [this.#pageOf(row), wordOf(row)];
    return surplusOf({
      askedUntil: words[word + askedAt] ?? 0,
      size: words[word + sizeAt] ?? 0,
      bytes: words[word + bytesAt] ?? 0,
    });
  }

  /** `due` is in Unix seconds. */
  schedule(row: number, due: number, standing: Standing): void {
    const [{ words }, at] = [this.#pageOf(row), wordOf(row) + logAt];
    const word = words[at] ?? 0;
    this.buddies += Number(standing === 'buddy') - Number((word & buddyBit) !== 0);
    words[at] = (word & ~checkBits) | standingBits[standing];
    this.#setDue(row, Math.min(due, neverDue));
  }

  #setDue(row: number, due: number): void {
    const page = this.#pageOf(row);
    page.dues[row & (pageRows - 1)] = due;
    if (due < page.firstDue) page.firstDue = due;
  }

  /** Adds the keys of rows that are due at `now`, in Unix seconds, until there are `count`. It reads only pages that have such a row. */
  findDue(now: number, count: number, keys: Uint8Array[]): void {
    for (let first = 0; first <= this.count && keys.length < count; first += pageRows) {
      const page = this.#pages[first >> pageShift];
      if (page === undefined || page.firstDue > now) continue;
      page.firstDue = neverDue;
      for (let row = Math.max(1, first); row < first + pageRows && row <= this.count; row += 1) {
        const due = page.dues[row - first] ?? 0;
        if (due < page.firstDue) page.firstDue = due;
        if (due <= now && keys.length < count) keys.push(this.key(row));
      }
    }
  }

  /** Makes the tombstones in this log due, and its sessions with a surplus. */
  hurryFreeable(log: number): void {
    for (let row = 1; row <= this.count; row += 1) {
      const word = this.#pageOf(row).words[wordOf(row) + logAt] ?? 0;
      if ((word & logMask) === log && ((word & deletedBit) !== 0 || this.#surplusOf(row) > 0)) this.#setDue(row, 0);
    }
  }

  /** Marks the session as returned. Keeps the time of a later use. */
  touch(row: number, usedAt: number): void {
    const { words, floats } = this.#pageOf(row);
    words[wordOf(row) + logAt] = ((words[wordOf(row) + logAt] ?? 0) | returnedBit) & ~provisionalBit;
    if (((words[wordOf(row) + logAt] ?? 0) & checkedBit) === 0) this.#setDue(row, 0);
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
  const dues = new Uint32Array(buffer, rowsBytes);
  return { words: new Uint32Array(buffer), floats: new Float64Array(buffer), dues, firstDue: neverDue };
}
