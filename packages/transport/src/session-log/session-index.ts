import { type RecordPosition, type SessionSummary, toSeconds } from './record-head.ts';

/** Where the newest record of a session is, and what is known without reading it. */
export interface IndexEntry extends RecordPosition, SessionSummary {
  /** The number that this process has given to the log. From 1. */
  readonly log: number;
}

/** The prefix of an id that serves as its key. It omits the MAC and two of the 16 random bytes, and is still unique. */
export const keyBytes = 20;

const keyWords = keyBytes / 4;
const logAt = keyWords;
const [segmentAt, offsetAt, lengthAt, baseAt, chainAt, versionAt, bytesAt, lifeAt] = [6, 7, 8, 9, 10, 11, 12, 13];
const [formerLifeAt, expiresAt] = [14, 15];
const entryWords = 20;
/** The last four words of an entry, indexed as two 64-bit floats. */
const [epochAt, touchedAt] = [8, 9];
const entryFloats = entryWords / 2;
const deletedBit = 0x8000_0000;
/** With a million sessions, resizing or scanning one shard takes less than a millisecond. */
const shardCount = 2_048;
const capacityMin = 4;

interface Shard {
  readonly words: Uint32Array;
  readonly floats: Float64Array;
  readonly capacity: number;
}

/**
 * Indexes all sessions of a cluster in sharded hash tables: 80 bytes per session, about 115 with the free slots. The tables are typed
 * arrays outside the heap, so the garbage collector never scans them.
 */
export class SessionIndex {
  readonly #shards: (Shard | undefined)[] = new Array(shardCount).fill(undefined);
  readonly #sizes = new Uint32Array(shardCount);
  readonly #key = new Uint32Array(keyWords);
  #size = 0;
  #places = 0;

  get size(): number {
    return this.#size;
  }

  /** The memory of all tables, including free slots. */
  get bytes(): number {
    return this.#places * entryWords * 4;
  }

  /** `id` has the bytes of a session id from `at` on, here and below. */
  get(id: Uint8Array, at = 0): IndexEntry | null {
    const number = this.#take(id, at);
    const shard = this.#shards[number];
    if (shard === undefined) return null;
    const place = this.#find(shard);
    return isFree(shard, place) ? null : entryAt(shard, place);
  }

  /** `chain` of the entry, 0 without one. */
  chainOf(id: Uint8Array): number {
    const shard = this.#shards[this.#take(id, 0)];
    return shard?.words[this.#find(shard) * entryWords + chainAt] ?? 0;
  }

  set(
    id: Uint8Array,
    at: number,
    entry: Pick<IndexEntry, keyof RecordPosition | 'log' | 'touchedAt'>,
    summary: SessionSummary,
  ): void {
    const number = this.#take(id, at);
    const size = this.#sizes[number] ?? 0;
    const before = this.#shards[number];
    let shard = before ?? makeShard(capacityMin);
    if (size + 1 > shard.capacity * 0.85) shard = this.#resized(shard, Math.ceil(shard.capacity * growthOf(number)));
    this.#shards[number] = shard;
    this.#places += shard.capacity - (before?.capacity ?? 0);
    const place = this.#find(shard);
    if (isFree(shard, place)) {
      this.#sizes[number] = size + 1;
      this.#size += 1;
      shard.words.set(this.#key, place * entryWords);
    }
    const word = place * entryWords;
    shard.words[word + logAt] = summary.isDeleted ? entry.log | deletedBit : entry.log;
    shard.words[word + segmentAt] = entry.segment;
    shard.words[word + offsetAt] = entry.offset;
    shard.words[word + lengthAt] = entry.length;
    shard.words[word + baseAt] = summary.base;
    shard.words[word + chainAt] = summary.chain;
    shard.words[word + versionAt] = summary.version;
    shard.words[word + bytesAt] = summary.bytes;
    shard.words[word + lifeAt] = summary.lifeSeconds;
    shard.words[word + formerLifeAt] = summary.formerLifeSeconds;
    shard.words[word + expiresAt] = toSeconds(summary.expiresAt);
    shard.floats[place * entryFloats + epochAt] = summary.epoch;
    shard.floats[place * entryFloats + touchedAt] = entry.touchedAt;
  }

  /** Ignores an unknown session, and a use that is older than the recorded one. */
  touch(id: Uint8Array, at: number, usedAt: number): void {
    const shard = this.#shards[this.#take(id, at)];
    if (shard === undefined) return;
    const place = this.#find(shard);
    const float = place * entryFloats + touchedAt;
    if (!isFree(shard, place) && usedAt > (shard.floats[float] ?? 0)) shard.floats[float] = usedAt;
  }

  delete(id: Uint8Array, at = 0): boolean {
    const number = this.#take(id, at);
    const shard = this.#shards[number];
    if (shard === undefined) return false;
    const place = this.#find(shard);
    if (isFree(shard, place)) return false;
    closeGap(shard, place);
    this.#sizes[number] = (this.#sizes[number] ?? 0) - 1;
    this.#size -= 1;
    if (shard.capacity >= 2 * capacityMin && 4 * this.sizeOf(number) < shard.capacity) {
      const capacity = Math.floor(shard.capacity / 2);
      this.#shards[number] = this.#resized(shard, capacity);
      this.#places += capacity - shard.capacity;
    }
    return true;
  }

  /**
   * Visits the entries of table `number`. Returns the number of the next table, or 0 after the last. The callback gets a snapshot, so it
   * may change or delete any entry. `key`: the first `keyBytes` bytes of the id.
   */
  visit(number: number, visit: (key: Uint8Array, entry: IndexEntry) => void): number {
    const shard = this.#shards[number];
    if (shard !== undefined) {
      const found: [Uint8Array, IndexEntry][] = [];
      for (let place = 0; place < shard.capacity; place += 1) {
        if (isFree(shard, place)) continue;
        found.push([keyAt(shard, place), entryAt(shard, place)]);
      }
      for (const [key, entry] of found) visit(key, entry);
    }
    return this.#after(number);
  }

  /** Entries in the table `number`. */
  sizeOf(number: number): number {
    return this.#sizes[number] ?? 0;
  }

  /** Adds to `keys` the table's sessions that need this segment of the log or an earlier one. Returns the next table, like `visit`. */
  findNeeding(number: number, log: number, segment: number, keys: Uint8Array[]): number {
    const shard = this.#shards[number];
    for (let place = 0; shard !== undefined && place < shard.capacity; place += 1) {
      const word = place * entryWords;
      const isInLog = ((shard.words[word + logAt] ?? 0) & ~deletedBit) === log;
      if (isInLog && (shard.words[word + baseAt] ?? 0) <= segment) keys.push(keyAt(shard, place));
    }
    return this.#after(number);
  }

  /** The next table that has entries; 0 when there is none. */
  #after(number: number): number {
    const sizes = this.#sizes;
    let next = number + 1;
    while (next < shardCount && sizes[next] === 0) next += 1;
    return next % shardCount;
  }

  /** Loads `#key` and returns the number of its table. No hash is needed, because these bytes of an id are random. */
  #take(id: Uint8Array, at: number): number {
    const key = this.#key;
    for (let word = 0, byte = at; word < keyWords; word += 1, byte += 4) {
      key[word] =
        (id[byte] ?? 0) | ((id[byte + 1] ?? 0) << 8) | ((id[byte + 2] ?? 0) << 16) | ((id[byte + 3] ?? 0) << 24);
    }
    return slotOf(key[2], shardCount);
  }

  /** The slot of `#key`, or the free slot where it belongs. */
  #find({ words, capacity }: Shard): number {
    const key = this.#key;
    let place = slotOf(key[3], capacity);
    for (;;) {
      const word = place * entryWords;
      if (words[word + logAt] === 0) return place;
      if (words[word + 3] === key[3] && words[word + 4] === key[4] && words[word + 2] === key[2]) {
        if (words[word] === key[0] && words[word + 1] === key[1]) return place;
      }
      place = place + 1 === capacity ? 0 : place + 1;
    }
  }

  #resized(shard: Shard, capacity: number): Shard {
    const resized = makeShard(capacity);
    for (let place = 0; place < shard.capacity; place += 1) {
      if (isFree(shard, place)) continue;
      const word = place * entryWords;
      let free = slotOf(shard.words[word + 3], resized.capacity);
      while (!isFree(resized, free)) free = free + 1 === resized.capacity ? 0 : free + 1;
      for (let at = 0; at < entryWords; at += 1) resized.words[free * entryWords + at] = shard.words[word + at] ?? 0;
    }
    return resized;
  }
}

/** 1.25 to 1.75. The tables fill up at the same pace, and with one factor all would be resized in the same moment. */
const growthOf = (number: number): number => 1.25 + number / shardCount / 2;

function makeShard(capacity: number): Shard {
  const buffer = new ArrayBuffer(capacity * entryWords * 4);
  return { words: new Uint32Array(buffer), floats: new Float64Array(buffer), capacity };
}

/** Masked to 30 bits, because V8 divides larger numbers as floats, which is much slower. */
const slotOf = (word: number | undefined, slots: number): number => ((word ?? 0) & 0x3fff_ffff) % slots;

const isFree = ({ words }: Shard, place: number): boolean => words[place * entryWords + logAt] === 0;

/** The inverse of `#take`, independent of the processor's byte order. */
function keyAt({ words }: Shard, place: number): Uint8Array {
  const key = new Uint8Array(keyBytes);
  for (let byte = 0; byte < keyBytes; byte += 1) {
    key[byte] = (words[place * entryWords + (byte >> 2)] ?? 0) >>> (8 * (byte & 3));
  }
  return key;
}

function entryAt({ words, floats }: Shard, place: number): IndexEntry {
  const word = place * entryWords;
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
    epoch: floats[place * entryFloats + epochAt] ?? 0,
    touchedAt: floats[place * entryFloats + touchedAt] ?? 0,
    isDeleted: log >= deletedBit,
  };
}

/** Backward-shift deletion: moves later entries into the gap, because linear probing would stop at it. */
function closeGap(shard: Shard, place: number): void {
  const { words, capacity } = shard;
  let gap = place;
  for (let next = (place + 1) % capacity; !isFree(shard, next); next = (next + 1) % capacity) {
    const wanted = slotOf(words[next * entryWords + 3], capacity);
    // An entry must not move in front of its ideal slot. Distances wrap around.
    if ((next - wanted + capacity) % capacity < (next - gap + capacity) % capacity) continue;
    words.copyWithin(gap * entryWords, next * entryWords, (next + 1) * entryWords);
    gap = next;
  }
  words.fill(0, gap * entryWords, (gap + 1) * entryWords);
}
