import { DefaultDeserializer } from 'node:v8';
import { type Encoded, LimpetError } from '@limpet/core';
import { inspectValue } from './copyable.ts';
import { decodePrimitive, encodePrimitive, notPrimitive } from './primitives.ts';
import { serialize } from './v8-format.ts';

/**
 * These values survive encoding: plain objects (a null prototype becomes the ordinary one), arrays with their holes, Date, Map, Set,
 * RegExp, BigInt, boxed primitives, ArrayBuffer, DataView, typed arrays, Buffer, and cycles and shared references within one attribute.
 * These change silently: getters become values, frozen objects become writable, and two attributes that share an object get a copy each.
 * Errors are refused, because only their name, message and stack would survive.
 */

/**
 * Throws LIMPET_NOT_COPYABLE, with the path, if `value` would not survive encoding. Returns an upper bound of its encoded size, so that
 * only large values have to be encoded for the size check.
 */
export function assertCopyable(attribute: string, value: unknown): number {
  const found = inspectValue(attribute, value);
  if (typeof found === 'number') return found;
  throw new LimpetError('LIMPET_NOT_COPYABLE', { ...found });
}

/** The bytes of one attribute's value. Throws LIMPET_NOT_COPYABLE with the path of what cannot be copied. */
export function encode(attribute: string, value: unknown): Encoded {
  assertCopyable(attribute, value);
  return canonicalize(encodeChecked(attribute, value));
}

const toBytes = (value: unknown): Encoded => encodePrimitive(value) ?? serialize(value);

/** V8's tags for a dense array and a double. The letters A and N in a string match too, which only costs time. */
const denseArrayTag = 0x41;
const doubleTag = 0x4e;
/** Up to this length a loop is faster than a native call. */
const shortBytesMax = 64;

/**
 * The bytes that the decoded value encodes to. V8 reads every array as one that may have holes, and a whole number that
 * was held as a double (0.5 + 0.5) as an integer, and writes those differently: without this the first reader of such a
 * value would find it changed and write it.
 */
export const canonicalize = (bytes: Encoded): Encoded => (hasUnstableTag(bytes) ? toBytes(decode(bytes)) : bytes);

function hasUnstableTag(bytes: Encoded): boolean {
  if (bytes.length > shortBytesMax) return bytes.includes(denseArrayTag) || bytes.includes(doubleTag);
  for (let at = 0; at < bytes.length; at++) if (bytes[at] === denseArrayTag || bytes[at] === doubleTag) return true;
  return false;
}

/**
 * `encode` without validation and `canonicalize`, for comparing a value that was validated on assignment. Still throws if V8 refuses the
 * value.
 */
export function encodeChecked(attribute: string, value: unknown): Encoded {
  try {
    return toBytes(value);
  } catch (cause) {
    const found = inspectValue(attribute, value, true);
    const refusal = typeof found === 'number' ? { path: attribute, what: 'a value the serialiser refuses' } : found;
    throw new LimpetError('LIMPET_NOT_COPYABLE', { ...refusal }, cause);
  }
}

/** Gives every view its own memory: Node's would share it with the encoded bytes, and writing to it would change those. */
class AttributeDeserializer extends DefaultDeserializer {
  _readHostObject(): ArrayBufferView {
    const read: (this: DefaultDeserializer) => ArrayBufferView = Reflect.get(
      DefaultDeserializer.prototype,
      '_readHostObject',
    );
    return ownCopy(read.call(this));
  }
}

function ownCopy(view: ArrayBufferView): ArrayBufferView {
  const bytes = new Uint8Array(view.byteLength);
  bytes.set(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
  if (Buffer.isBuffer(view)) return Buffer.from(bytes.buffer);
  const View = view.constructor as new (buffer: ArrayBuffer) => ArrayBufferView;
  return new View(bytes.buffer);
}

/** A key named `__proto__` is decoded as an own property, never as the prototype. */
export function decode(bytes: Encoded): unknown {
  const primitive = decodePrimitive(bytes);
  if (primitive !== notPrimitive) return primitive;
  const reader = new AttributeDeserializer(bytes);
  reader.readHeader();
  return reader.readValue();
}

export function isSameEncoding(a: Encoded, b: Encoded): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  if (a.length > shortBytesMax) return Buffer.compare(a, b) === 0;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}
