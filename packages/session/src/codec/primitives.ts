import type { Encoded } from '@limpet/core';
import { serialize } from './v8-format.ts';

/**
 * A fast path for the most common attributes: user ids, names and counters. It produces the same bytes as `v8.serialize`, whose setup costs
 * many times more than encoding such a value.
 */

/** The format's header. Values of another format version are left to V8. */
const [mark = 0, version = 0] = serialize(null);
const headBytes = 2;

const tag = { null: 0x30, undefined: 0x5f, true: 0x54, false: 0x46, int32: 0x49, latin1: 0x22 } as const;

/** The longest string on the fast path, which keeps the byte arrays small and cheap for V8 to allocate. */
const lengthMax = 61;

/** The start of a value, with room for `more` bytes. */
function ofTag(what: number, more = 0): Uint8Array {
  const bytes = new Uint8Array(headBytes + 1 + more);
  bytes[0] = mark;
  bytes[1] = version;
  bytes[2] = what;
  return bytes;
}

/** Returns null if the value has no fast path. */
export function encodePrimitive(value: unknown): Encoded | null {
  switch (typeof value) {
    case 'undefined':
      return ofTag(tag.undefined);
    case 'boolean':
      return ofTag(value ? tag.true : tag.false);
    case 'number':
      return (value | 0) === value && !Object.is(value, -0) ? encodeInt32(value) : null;
    case 'string':
      return value.length <= lengthMax ? encodeLatin1(value) : null;
    default:
      return value === null ? ofTag(tag.null) : null;
  }
}

/** A zigzag varint: groups of seven bits, lowest first, with the sign in the lowest bit. */
function encodeInt32(value: number): Encoded {
  let left = ((value << 1) ^ (value >> 31)) >>> 0;
  const bytes = ofTag(tag.int32, Math.ceil((32 - Math.clz32(left | 1)) / 7));
  let at = headBytes + 1;
  for (; left > 127; left >>>= 7) bytes[at++] = (left & 127) | 128;
  bytes[at] = left;
  return bytes;
}

function encodeLatin1(text: string): Encoded | null {
  const bytes = ofTag(tag.latin1, 1 + text.length);
  bytes[3] = text.length;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit > 255) return null;
    bytes[headBytes + 2 + at] = unit;
  }
  return bytes;
}

/** Returned by `decodePrimitive` for values without a fast path. */
export const notPrimitive: unique symbol = Symbol('not a primitive');

export function decodePrimitive(bytes: Encoded): unknown {
  if (bytes[0] !== mark || bytes[1] !== version) return notPrimitive;
  switch (bytes[headBytes]) {
    case tag.null:
      return null;
    case tag.undefined:
      return undefined;
    case tag.true:
      return true;
    case tag.false:
      return false;
    case tag.int32:
      return decodeInt32(bytes);
    case tag.latin1:
      return bytes.length <= headBytes + 2 + lengthMax ? decodeLatin1(bytes) : notPrimitive;
    default:
      return notPrimitive;
  }
}

function decodeInt32(bytes: Encoded): number {
  let value = 0;
  for (let at = headBytes + 1; at < bytes.length; at++) value |= ((bytes[at] ?? 0) & 127) << (7 * (at - headBytes - 1));
  return (value >>> 1) ^ -(value & 1);
}

function decodeLatin1(bytes: Encoded): string {
  let text = '';
  for (let at = headBytes + 2; at < bytes.length; at++) text += String.fromCharCode(bytes[at] ?? 0);
  return text;
}
