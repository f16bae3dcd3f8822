import { portableVersion } from './v8-format.ts';

/** By default a larger value is left to V8, which copies long strings faster. */
const bytesMaxDefault = 8 * 1024;
const depthMax = 64;
/** The largest index of an array. */
const indexMax = 2 ** 32 - 2;
const indexDigitsMax = String(indexMax).length;

/** As in V8's `value-serializer.cc`. */
const tag = {
  version: 0xff,
  padding: 0x00,
  undefined: 0x5f,
  null: 0x30,
  true: 0x54,
  false: 0x46,
  int32: 0x49,
  double: 0x4e,
  latin1: 0x22,
  utf16: 0x63,
  reference: 0x5e,
  date: 0x44,
  hostObject: 0x5c,
  beginObject: 0x6f,
  endObject: 0x7b,
  beginSparseArray: 0x61,
  endSparseArray: 0x40,
  beginMap: 0x3b,
  endMap: 0x3a,
} as const;

/** How Node numbers the kinds of host objects. */
const viewKinds = { bytes: 1, buffer: 10 } as const;

/** What this package cannot import. */
export interface NodeTypes {
  readonly isProxy: (value: unknown) => boolean;
  readonly bufferPrototype: object;
}

/**
 * Writes values in the format of `v8.serialize`: primitives, plain objects, arrays, maps, dates and bytes. V8's serializer takes 8 KiB
 * from malloc for each value with an object, and frees them only at a garbage collection. Thousands pile up until then, and malloc keeps
 * their memory for good. The bytes are those that V8 writes for a value that it has read before.
 *
 * On Node 26, this saves about 8 % of a worker's CPU time for a write of `CART_LINES=5 npm run bench -- write`. To measure that, turn it on
 * and off in one process, and compare the main thread's CPU time.
 */
export class PlainSerializer {
  readonly #node: NodeTypes;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #bytesMax: number;
  #at = 0;
  #isWriting = false;

  constructor(node: NodeTypes, bytesMax = bytesMaxDefault) {
    this.#node = node;
    this.#bytes = new Uint8Array(bytesMax);
    this.#view = new DataView(this.#bytes.buffer);
    this.#bytesMax = bytesMax;
  }

  /** The result is valid until the next call. Null if the value has to be left to V8. */
  serialize(value: unknown): Uint8Array | null {
    // A getter of the value may serialize another one.
    if (this.#isWriting) return null;
    this.#isWriting = true;
    this.#at = 0;
    try {
      this.#byte(tag.version);
      this.#byte(portableVersion);
      return this.#value(value, new Map(), 0) && this.#at <= this.#bytesMax ? this.#bytes.subarray(0, this.#at) : null;
    } catch {
      // V8 either writes the value, or throws the error that the caller expects.
      return null;
    } finally {
      this.#isWriting = false;
    }
  }

  /** `ids` has the objects that are written already. */
  #value(value: unknown, ids: Map<object, number>, depth: number): boolean {
    if (this.#at > this.#bytesMax) return false;
    if (typeof value === 'string') return this.#text(value);
    if (typeof value === 'number') this.#number(value);
    else if (typeof value === 'boolean') this.#byte(value ? tag.true : tag.false);
    else if (value === undefined) this.#byte(tag.undefined);
    else if (value === null) this.#byte(tag.null);
    else return typeof value === 'object' && depth < depthMax && this.#object(value, ids, depth + 1);
    return true;
  }

  #object(value: object, ids: Map<object, number>, depth: number): boolean {
    const id = ids.get(value);
    if (id !== undefined) return this.#tagged(tag.reference, id);
    if (this.#node.isProxy(value)) return false;
    ids.set(value, ids.size);
    const prototype: unknown = Object.getPrototypeOf(value);
    if (Array.isArray(value)) return prototype === Array.prototype && this.#array(value, ids, depth);
    if (prototype === Object.prototype) return this.#plainObject(value, ids, depth);
    if (prototype === Map.prototype) return this.#map(value as Map<unknown, unknown>, ids, depth);
    if (prototype === Uint8Array.prototype) return this.#hostObject(viewKinds.bytes, value as Uint8Array);
    if (prototype === this.#node.bufferPrototype) return this.#hostObject(viewKinds.buffer, value as Uint8Array);
    if (prototype !== Date.prototype) return false;
    this.#byte(tag.date);
    this.#double((value as Date).getTime());
    return true;
  }

  /** V8 reads every array as one that may have holes, and writes such an array with its indexes. */
  #array(array: readonly unknown[], ids: Map<object, number>, depth: number): boolean {
    const { length } = array;
    if (length > this.#bytesMax) return false;
    this.#tagged(tag.beginSparseArray, length);
    const keys = Object.keys(array);
    // One with holes or with named properties is left to V8.
    if (keys.length !== length || (length > 0 && keys[length - 1] !== String(length - 1))) return false;
    for (let index = 0; index < length; index += 1) {
      this.#tagged(tag.int32, 2 * index);
      if (!this.#value(array[index], ids, depth)) return false;
    }
    this.#tagged(tag.endSparseArray, length);
    this.#varint(length);
    return true;
  }

  #plainObject(object: object, ids: Map<object, number>, depth: number): boolean {
    this.#byte(tag.beginObject);
    const keys = Object.keys(object);
    for (const key of keys) {
      if (!this.#key(key) || !this.#value((object as Record<string, unknown>)[key], ids, depth)) return false;
    }
    return this.#tagged(tag.endObject, keys.length);
  }

  /** V8 writes an index as a number. A larger number, such as a barcode, is a string like any other key. */
  #key(key: string): boolean {
    const first = key.charCodeAt(0);
    if (!(first >= 0x30 && first <= 0x39) || key.length > indexDigitsMax) return this.#text(key);
    const index = Number(key) >>> 0;
    if (index > indexMax || String(index) !== key) return this.#text(key);
    this.#number(index);
    return true;
  }

  #map(map: Map<unknown, unknown>, ids: Map<object, number>, depth: number): boolean {
    let written = 0;
    this.#byte(tag.beginMap);
    for (const [key, value] of map) {
      if (!this.#value(key, ids, depth) || !this.#value(value, ids, depth)) return false;
      written += 2;
    }
    return this.#tagged(tag.endMap, written);
  }

  #hostObject(kind: number, bytes: Uint8Array): boolean {
    this.#tagged(tag.hostObject, kind);
    this.#varint(bytes.length);
    if (this.#at + bytes.length > this.#bytesMax) return false;
    this.#bytes.set(bytes, this.#at);
    this.#at += bytes.length;
    return true;
  }

  #text(text: string): boolean {
    const [begin, { length }] = [this.#at, text];
    if (begin + length > this.#bytesMax) return false;
    this.#tagged(tag.latin1, length);
    let allBits = 0;
    for (let index = 0; index < length; index += 1) {
      const unit = text.charCodeAt(index);
      allBits |= unit;
      this.#byte(unit);
    }
    if (allBits <= 0xff) return true;
    this.#at = begin;
    this.#tagged(tag.utf16, 2 * length);
    // The characters begin at an even offset.
    if (this.#at % 2 === 1) {
      this.#at = begin;
      this.#byte(tag.padding);
      this.#tagged(tag.utf16, 2 * length);
    }
    for (let index = 0; index < length; index += 1) {
      const unit = text.charCodeAt(index);
      this.#byte(unit);
      this.#byte(unit >> 8);
    }
    return true;
  }

  #number(value: number): void {
    // An integer has its sign in the lowest bit.
    if (Object.is(value | 0, value)) this.#tagged(tag.int32, ((value << 1) ^ (value >> 31)) >>> 0);
    else {
      this.#byte(tag.double);
      this.#double(value);
    }
  }

  /** NaN has many bit patterns, and V8 reads them all as one. */
  #double(value: number): void {
    if (this.#at + 8 <= this.#bytesMax) this.#view.setFloat64(this.#at, Number.isNaN(value) ? Number.NaN : value, true);
    this.#at += 8;
  }

  #tagged(first: number, count: number): true {
    this.#byte(first);
    this.#varint(count);
    return true;
  }

  /** Groups of seven bits, the lowest first. */
  #varint(value: number): void {
    let left = value;
    for (; left > 127; left >>>= 7) this.#byte((left & 127) | 128);
    this.#byte(left);
  }

  /** Beyond the end it only counts. */
  #byte(value: number): void {
    if (this.#at < this.#bytesMax) this.#bytes[this.#at] = value;
    this.#at += 1;
  }
}
