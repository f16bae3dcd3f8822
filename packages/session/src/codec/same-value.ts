/**
 * V8 can write one value in several ways. For example, it writes 20 as a double once that field has held 19.99 in any object of the
 * process. So other bytes do not prove a change, and a request that took them for one would overwrite what a parallel request has stored.
 */
import { attempt, type Encoded } from '@limpet/core';
import { decode, isSameEncoding, serialize, shapeOf } from './codec.ts';
import { partsOf } from './deep-copy.ts';
import { isObject } from './tree.ts';

/** The tags that V8 chooses among for one value, as in its `value-serializer.cc`. */
const alternativeTags: readonly (readonly number[])[] = [
  [0x49, 0x4e], // A number is an int32 or a double.
  [0x22, 0x63, 0x00], // A string has one or two bytes per character, and the latter may begin with padding.
  [0x41, 0x61], // An array is dense or sparse.
];

/** Whether no reader could tell the two values apart. The order of keys counts, and so do -0, holes and shared references. */
export function isSameValue(a: Encoded, b: Encoded): boolean {
  if (isSameEncoding(a, b)) return true;
  // Two encodings of one value part at a choice of tag. Nearly every real change begins elsewhere, and so costs no decoding.
  const at = firstDifference(a, b);
  const [tagOfA = -1, tagOfB = -1] = [a[at], b[at]];
  if (!alternativeTags.some((tags) => tags.includes(tagOfA) && tags.includes(tagOfB))) return false;
  // The bytes may come from a store that has damaged them.
  return attempt(() => isSameDecoded(decode(a), decode(b)), false);
}

/** A native call skips a block of this size faster than a loop does. */
const blockBytes = 512;

function firstDifference(a: Encoded, b: Encoded): number {
  const length = Math.min(a.length, b.length);
  let at = 0;
  while (at + blockBytes <= length && isSameEncoding(a.subarray(at, at + blockBytes), b.subarray(at, at + blockBytes)))
    at += blockBytes;
  while (at < length && a[at] === b[at]) at += 1;
  return at;
}

function isSameDecoded(rootOfA: unknown, rootOfB: unknown): boolean {
  // Each object of one value stands for exactly one of the other, in all its places.
  const twins = new Map<object, object>();
  const isSame = (a: unknown, b: unknown): boolean => {
    if (!isObject(a) || !isObject(b)) return Object.is(a, b);
    if (twins.has(a) || twins.has(b)) return twins.get(a) === b;
    twins.set(a, b).set(b, a);
    const shape = shapeOf(a);
    if (shape !== shapeOf(b)) return false;
    if (shape === 'leaf' || shape === 'foreign') return isSameEncoding(serialize(a), serialize(b));
    const [partsOfA, partsOfB] = [partsOf(a), partsOf(b)];
    return partsOfA.length === partsOfB.length && partsOfA.every((part, at) => isSame(part, partsOfB[at]));
  };
  return isSame(rootOfA, rootOfB);
}
