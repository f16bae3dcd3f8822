import { names } from './names.ts';
import { codeOfShape, shapes } from './shapes.ts';

/**
 * The encoding of messages between processes: plain objects, arrays, maps, byte arrays, strings, numbers, booleans, null and undefined,
 * each after a one-byte tag. For small messages it is faster and shorter than V8's serialiser, because the words in `names.ts` are sent as
 * one-byte codes. Both ends must have the same tables, so do not use it for files.
 */

const tag = {
  null: 0,
  undefined: 1,
  false: 2,
  true: 3,
  /** A whole number from 0 to 2⁵³ − 1, in groups of seven bits, the lowest first. */
  whole: 4,
  /** The same, negative. */
  negative: 5,
  double: 6,
  /** One byte per character, all below 128. */
  ascii: 7,
  utf8: 8,
  /** An entry of `names`. */
  name: 9,
  bytes: 10,
  array: 11,
  map: 12,
  object: 13,
  /** The number of an entry of `shapes`, then its values. */
  shape: 14,
} as const;

/** No valid message is nested deeper. */
const depthMax = 64;
const asciiMax = 96;
const wordBytes = 8;
const loneSurrogate = /\p{Surrogate}/u;

const codeOf = new Map(names.map((name, code) => [name, code]));
const utf8 = new TextEncoder();
const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const double = new Float64Array(1);
const doubleBytes = new Uint8Array(double.buffer);

/** A value that this encoding has no tag for. */
export class Unencodable extends Error {}

// Filled and emptied within one synchronous call; a larger message grows it for that call.
const scratchKept = 64 * 1024;
let scratch = Buffer.allocUnsafeSlow(scratchKept);
let at = 0;

function room(bytes: number): void {
  if (at + bytes <= scratch.length) return;
  const larger = Buffer.allocUnsafeSlow(Math.max(2 * scratch.length, at + bytes));
  scratch.copy(larger, 0, 0, at);
  scratch = larger;
}

/** Encodes `value` after `reserved` bytes that the caller fills in. Throws Unencodable. */
export function encodeCompact(value: unknown, reserved: number): Buffer {
  at = reserved;
  try {
    write(value, 0);
    return Buffer.from(scratch.subarray(0, at));
  } finally {
    if (scratch.length > scratchKept) scratch = Buffer.allocUnsafeSlow(scratchKept);
  }
}

function write(value: unknown, depth: number): void {
  room(16);
  switch (typeof value) {
    case 'string':
      writeString(value);
      return;
    case 'number':
      writeNumber(value);
      return;
    case 'boolean':
      scratch[at++] = value ? tag.true : tag.false;
      return;
    case 'undefined':
      scratch[at++] = tag.undefined;
      return;
    case 'object':
      if (value === null) scratch[at++] = tag.null;
      else writeObject(value, depth);
      return;
    default:
      throw new Unencodable(typeof value);
  }
}

function writeObject(value: object, depth: number): void {
  if (depth > depthMax) throw new Unencodable('nested too deep');
  if (Array.isArray(value)) {
    writeHead(tag.array, value.length);
    for (let index = 0; index < value.length; index++) write(value[index], depth + 1);
    return;
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) {
    const keys = Object.keys(value);
    const shape = codeOfShape(keys);
    if (shape >= 0) {
      scratch[at++] = tag.shape;
      scratch[at++] = shape;
      for (const key of keys) write((value as Record<string, unknown>)[key], depth + 1);
      return;
    }
    writeHead(tag.object, keys.length);
    for (const key of keys) {
      room(16);
      writeString(key);
      write((value as Record<string, unknown>)[key], depth + 1);
    }
    return;
  }
  if (value instanceof Map) {
    writeHead(tag.map, value.size);
    for (const [key, entry] of value) {
      write(key, depth + 1);
      write(entry, depth + 1);
    }
    return;
  }
  if (!(value instanceof Uint8Array)) throw new Unencodable(value.constructor?.name ?? 'object');
  writeHead(tag.bytes, value.length);
  room(value.length);
  scratch.set(value, at);
  at += value.length;
}

function writeHead(what: number, count: number): void {
  room(16);
  scratch[at++] = what;
  writeWhole(count);
}

function writeWhole(value: number): void {
  let left = value;
  while (left > 0x7fffffff) {
    scratch[at++] = (left % 128) | 128;
    left = Math.floor(left / 128);
  }
  while (left > 127) {
    scratch[at++] = (left & 127) | 128;
    left >>>= 7;
  }
  scratch[at++] = left;
}

function writeNumber(value: number): void {
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) {
    scratch[at++] = value < 0 ? tag.negative : tag.whole;
    writeWhole(value < 0 ? -value : value);
    return;
  }
  scratch[at++] = tag.double;
  double[0] = value;
  scratch.set(doubleBytes, at);
  at += wordBytes;
}

function writeString(value: string): void {
  const code = value.length < 16 ? codeOf.get(value) : undefined;
  if (code !== undefined) {
    scratch[at++] = tag.name;
    scratch[at++] = code;
    return;
  }
  if (value.length <= asciiMax && writeAscii(value)) return;
  // A lone half of a surrogate pair would come back as another character.
  if (loneSurrogate.test(value)) throw new Unencodable('a string that is not Unicode');
  const bytes = utf8.encode(value);
  writeHead(tag.utf8, bytes.length);
  room(bytes.length);
  scratch.set(bytes, at);
  at += bytes.length;
}

/** False, with nothing written, when a character is above 127. */
function writeAscii(value: string): boolean {
  const { length } = value;
  room(length + 2);
  const target = scratch;
  const from = at + 2;
  for (let index = 0; index < length; index++) {
    const character = value.charCodeAt(index);
    if (character > 127) return false;
    target[from + index] = character;
  }
  target[at] = tag.ascii;
  target[at + 1] = length;
  at = from + length;
  return true;
}

let source: Uint8Array = scratch;
/** Where the message being read ends in `source`. */
let end = 0;

/** The result shares no memory with `bytes`. Throws unless the range contains exactly one value. */
export function decodeCompact(bytes: Uint8Array, from: number, to: number = bytes.length): unknown {
  source = bytes;
  at = from;
  end = to;
  const value = read(0);
  if (at !== end) throw new Error(`${end - at} bytes follow the end of the message`);
  return value;
}

function next(): number {
  const byte = at < end ? source[at++] : undefined;
  if (byte === undefined) throw new Error('the message ends early');
  return byte;
}

function read(depth: number): unknown {
  if (depth > depthMax + 1) throw new Error('nested too deep');
  const what = next();
  switch (what) {
    case tag.null:
      return null;
    case tag.undefined:
      return undefined;
    case tag.false:
      return false;
    case tag.true:
      return true;
    case tag.whole:
      return readWhole();
    case tag.negative:
      return -readWhole();
    case tag.double:
      doubleBytes.set(take(wordBytes));
      return double[0];
    case tag.bytes:
      // Copy, because a view would keep the whole read buffer alive.
      return new Uint8Array(take(readWhole()));
    case tag.array:
      return readArray(depth);
    case tag.map:
      return readMap(depth);
    case tag.object:
      return readObject(depth);
    case tag.shape:
      return readShape(depth);
    default:
      return readString(what);
  }
}

function readShape(depth: number): Record<string, unknown> {
  const shape = shapes[next()];
  if (shape === undefined) throw new Error('an unknown shape');
  const object: Record<string, unknown> = {};
  for (const name of shape) object[name] = read(depth + 1);
  return object;
}

function readWhole(): number {
  let value = 0;
  let factor = 1;
  for (let groups = 0; groups < 8; groups++) {
    const byte = next();
    value += (byte & 127) * factor;
    if (byte < 128) return value;
    factor *= 128;
  }
  throw new Error('a number is not terminated');
}

function take(length: number): Uint8Array {
  const from = at;
  at += length;
  if (at > end) throw new Error('the message ends early');
  return source.subarray(from, at);
}

/** Each entry takes at least one byte, so a count above the remaining bytes is corrupt. */
function readCount(): number {
  const count = readWhole();
  if (count > end - at) throw new Error('the message ends early');
  return count;
}

function readArray(depth: number): unknown[] {
  const array: unknown[] = [];
  for (let left = readCount(); left > 0; left--) array.push(read(depth + 1));
  return array;
}

function readMap(depth: number): Map<unknown, unknown> {
  const map = new Map<unknown, unknown>();
  for (let left = readCount(); left > 0; left--) {
    const key = read(depth + 1);
    map.set(key, read(depth + 1));
  }
  return map;
}

function readObject(depth: number): Record<string, unknown> {
  const object: Record<string, unknown> = {};
  for (let left = readCount(); left > 0; left--) {
    const key = readString(next());
    const value = read(depth + 1);
    if (key === '__proto__')
      Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true });
    else object[key] = value;
  }
  return object;
}

function readString(what: number): string {
  if (what === tag.name) {
    const name = names[next()];
    if (name === undefined) throw new Error('an unknown name');
    return name;
  }
  if (what === tag.ascii) {
    const part = take(next());
    return String.fromCharCode.apply(null, part as unknown as number[]);
  }
  if (what === tag.utf8) return text.decode(take(readWhole()));
  throw new Error(`an unknown tag, ${what}`);
}
