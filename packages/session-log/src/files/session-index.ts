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
const [formerLifeAt, expiresAt, sizeAt, askedAt] = [14, 15, 16, 17];
const rowWords = 22;
/** The last four words of a row, indexed as two 64-bit floats. */
const [epochAt, touchedAt] = [9, 10];
/** These share a word with the number of the log. */
const [deletedBit, evictableBit, returnedBit] = [1 << 29, 1 << 28, 1 << 27];
const logMask = returnedBit - 1;
const pageShift = 10;
const pageRows = 1 << pageShift;
const pageBytes = pageRows * rowWords * 4;

interface Page {
  readonly words: Uint32Array;
  readonly floats: Float64Array;
}

const wordOf = (row: number): number => (row & (pageRows - 1)) * rowWords;

/** The entries of the index, 88 bytes each, numbered from 1 without gaps. They are kept in pages, so that growth copies nothing. */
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
    return ((words[word + logAt] ?? 0) & logMask) === log && (words[word + baseAt] ?? 0) <= segment;
  }

  /** Whether it is an evictable session in this log, and has or has not returned. */
  isEvictable(row: number, log: number, hasReturned: boolean): boolean {
    return this.#pageOf(row).words[wordOf(row) + logAt] === (log | evictableBit | (hasReturned ? returnedBit : 0));
  }

  /** The log of an evictable session that has not returned; 0 for any other. */
  logOfUnreturned(row: number): number {
    const log = this.#pageOf(row).words[wordOf(row) + logAt] ?? 0;
    return (log & ~logMask) === evictableBit ? log & logMask : 0;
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
    };
  }

  write(row: number, location: EntryLocation, summary: SessionSummary): void {
    const { words, floats } = this.#pageOf(row);
    const word = wordOf(row);
    words[word + logAt] =
      location.log |
      (summary.isDeleted ? deletedBit : 0) |
      (summary.isEvictable ? evictableBit : 0) |
      (summary.hasReturned ? returnedBit : 0);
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

  /** Marks the session as returned. Keeps the time of a later use. */
  touch(row: number, usedAt: number): void {
    const { words, floats } = this.#pageOf(row);
    words[wordOf(row) + logAt] = (words[wordOf(row) + logAt] ?? 0) | returnedBit;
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

/** With a million sessions, resizing or scanning one table takes less than a millisecond. */
const tableCount = 2_048;
const capacityMin = 8;
/** Every probe reads a row, so the tables stay sparse. A slot takes only four bytes. */
const loadMax = 0.5;
/** The words of a key that choose its table, and its slot there. No hash is needed, because these bytes of an id are random. */
const [tableWord, slotWord] = [2, 3];
/** Stands for every table that has never had an entry. */
const unused = new Uint32Array(1);

/** `findEvictable` returns this many sessions at most, chosen from a sample of `sampleMax`. */
const [candidatesMax, sampleMax] = [1_024, 8_192];

/** A session that was evictable, with its last use at that time. */
export interface EvictionCandidate {
  readonly key: Uint8Array;
  readonly touchedAt: number;
}

export interface EvictionCandidates {
  /** The longest unused is last. */
  readonly sessions: EvictionCandidate[];
  /** There are no others. */
  readonly isAll: boolean;
}

/**
 * Indexes all sessions of a cluster, at about 100 bytes each: hash tables with linear probing, whose slots have the number of a row or 0.
 * All of it is in typed arrays, so the garbage collector never scans it.
 */
export class SessionIndex {
  readonly #rows = new IndexRows();
  readonly #tables: Uint32Array[] = new Array(tableCount).fill(unused);
  readonly #sizes = new Uint32Array(tableCount);
  readonly #key = new Uint32Array(keyWords);
  #slots = 0;

  get size(): number {
    return this.#rows.count;
  }

  /** The memory of all rows and tables, including the free ones. */
  get bytes(): number {
    return this.#rows.bytes + 4 * this.#slots;
  }

  /** `id` has the bytes of a session id from `at` on, here and below. */
  get(id: Uint8Array, at = 0): IndexEntry | null {
    const row = this.#rowOf(id, at);
    return row === 0 ? null : this.#rows.read(row);
  }

  /** `chain` of the entry, 0 without one. */
  chainOf(id: Uint8Array): number {
    const row = this.#rowOf(id, 0);
    return row === 0 ? 0 : this.#rows.chain(row);
  }

  set(id: Uint8Array, at: number, location: EntryLocation, summary: SessionSummary): void {
    this.#rows.write(this.#rowOf(id, at) || this.#add(), location, summary);
  }

  /**
   * Ignores an unknown session, and a use that is older than the recorded one. At the first return of an evictable session it returns the
   * number of its log, and otherwise 0.
   */
  touch(id: Uint8Array, at: number, usedAt: number): number {
    const row = this.#rowOf(id, at);
    if (row === 0) return 0;
    const log = this.#rows.logOfUnreturned(row);
    this.#rows.touch(row, usedAt);
    return log;
  }

  delete(id: Uint8Array, at = 0): boolean {
    const row = this.#rowOf(id, at);
    if (row === 0) return false;
    const number = slotOf(this.#key[tableWord], tableCount);
    const table = this.#table(number);
    this.#closeGap(table, this.#find(table));
    this.#sizes[number] = this.#sizeOf(number) - 1;
    this.#removeRow(row);
    if (table.length >= 2 * capacityMin && 4 * this.#sizeOf(number) < loadMax * table.length)
      this.#resize(number, Math.floor(table.length / 2));
    return true;
  }

  /**
   * Visits the entries of table `number`. Returns the number of the next table, or 0 after the last. The callback gets a snapshot, so it
   * may change or delete any entry. `key`: the first `keyBytes` bytes of the id.
   */
  visit(number: number, visit: (key: Uint8Array, entry: IndexEntry) => void): number {
    const found: [Uint8Array, IndexEntry][] = [];
    for (const row of this.#table(number)) if (row !== 0) found.push([this.#rows.key(row), this.#rows.read(row)]);
    for (const [key, entry] of found) visit(key, entry);
    return this.#after(number);
  }

  /**
   * Looks at up to `count` rows, from row `from` downwards, and adds to `keys` the sessions that need this segment of the log or an earlier
   * one. Returns the next row; 0 after the first. A deletion only moves a row down, so a scan that continues later misses none.
   */
  findNeeding(from: number, count: number, log: number, segment: number, keys: Uint8Array[]): number {
    const rows = this.#rows;
    const first = Math.min(from, rows.count);
    const next = Math.max(0, first - count);
    for (let row = first; row > next; row -= 1) if (rows.needs(row, log, segment)) keys.push(rows.key(row));
    return next;
  }

  /** The longest unused of the evictable sessions in this log that have returned, or of those that have not. */
  findEvictable(log: number, hasReturned: boolean): EvictionCandidates {
    const rows = this.#rows;
    const found: number[] = [];
    for (let row = rows.count; row > 0; row -= 1) if (rows.isEvictable(row, log, hasReturned)) found.push(row);
    const stride = Math.ceil(found.length / sampleMax);
    const sample = found.filter((_, at) => at % stride === 0).sort((a, b) => rows.touchedAt(b) - rows.touchedAt(a));
    const sessions = sample
      .slice(-candidatesMax)
      .map((row) => ({ key: rows.key(row), touchedAt: rows.touchedAt(row) }));
    return { sessions, isAll: sessions.length === found.length };
  }

  #sizeOf(number: number): number {
    return this.#sizes[number] ?? 0;
  }

  #table(number: number): Uint32Array {
    return this.#tables[number] ?? unused;
  }

  /** The next table that has entries; 0 when there is none. */
  #after(number: number): number {
    const sizes = this.#sizes;
    let next = number + 1;
    while (next < tableCount && sizes[next] === 0) next += 1;
    return next % tableCount;
  }

  /** Loads `#key`, and returns its row; 0 without one. */
  #rowOf(id: Uint8Array, at: number): number {
    const key = this.#key;
    for (let word = 0, byte = at; word < keyWords; word += 1, byte += 4) {
      key[word] =
        (id[byte] ?? 0) | ((id[byte + 1] ?? 0) << 8) | ((id[byte + 2] ?? 0) << 16) | ((id[byte + 3] ?? 0) << 24);
    }
    const table = this.#table(slotOf(key[tableWord], tableCount));
    return table[this.#find(table)] ?? 0;
  }

  /** The slot of `#key`, or the free slot where it belongs. */
  #find(table: Uint32Array): number {
    for (let slot = slotOf(this.#key[slotWord], table.length); ; slot = nextSlot(table, slot)) {
      const row = table[slot] ?? 0;
      if (row === 0 || this.#rows.hasKey(row, this.#key)) return slot;
    }
  }

  /** Adds a row for `#key`, which has none. */
  #add(): number {
    const number = slotOf(this.#key[tableWord], tableCount);
    const [size, { length }] = [this.#sizeOf(number) + 1, this.#table(number)];
    if (size > loadMax * length) this.#resize(number, Math.max(capacityMin, Math.ceil(length * growthOf(number))));
    const table = this.#table(number);
    const row = this.#rows.add(this.#key);
    table[this.#find(table)] = row;
    this.#sizes[number] = size;
    return row;
  }

  /** Removes a row that no slot refers to, and updates the slot of the last row, which takes its number. */
  #removeRow(row: number): void {
    const last = this.#rows.count;
    if (row !== last) {
      const table = this.#table(slotOf(this.#rows.keyWord(last, tableWord), tableCount));
      table[this.#probe(table, last, last)] = row;
    }
    this.#rows.remove(row);
  }

  #resize(number: number, capacity: number): void {
    const [table, resized] = [this.#table(number), new Uint32Array(capacity)];
    for (const row of table) if (row !== 0) resized[this.#probe(resized, row, 0)] = row;
    this.#tables[number] = resized;
    this.#slots += capacity - (table === unused ? 0 : table.length);
  }

  /** The first slot that has `value`, from the ideal slot of `row` on. */
  #probe(table: Uint32Array, row: number, value: number): number {
    let slot = this.#idealSlot(table, row);
    while (table[slot] !== value) slot = nextSlot(table, slot);
    return slot;
  }

  #idealSlot(table: Uint32Array, row: number): number {
    return slotOf(this.#rows.keyWord(row, slotWord), table.length);
  }

  /** Backward-shift deletion: moves later entries into the gap, because linear probing would stop at it. */
  #closeGap(table: Uint32Array, slot: number): void {
    const { length } = table;
    let gap = slot;
    for (let next = nextSlot(table, slot); table[next] !== 0; next = nextSlot(table, next)) {
      const row = table[next] ?? 0;
      // An entry must not move in front of its ideal slot. Distances wrap around.
      if ((next - this.#idealSlot(table, row) + length) % length < (next - gap + length) % length) continue;
      table[gap] = row;
      gap = next;
    }
    table[gap] = 0;
  }
}

/** 1.25 to 1.75. The tables fill up at the same pace, and with one factor all would be resized in the same moment. */
const growthOf = (number: number): number => 1.25 + number / tableCount / 2;

/** Masked to 30 bits, because V8 divides larger numbers as floats, which is much slower. */
const slotOf = (word: number | undefined, slots: number): number => ((word ?? 0) & 0x3fff_ffff) % slots;

const nextSlot = ({ length }: Uint32Array, slot: number): number => (slot + 1 === length ? 0 : slot + 1);
