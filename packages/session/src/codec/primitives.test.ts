import { deserialize, serialize } from 'node:v8';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decodePrimitive, encodePrimitive, notPrimitive } from './codec.ts';

const bounds = [0, 1, -1, 63, 64, -64, -65, 127, 128, 8191, 8192, 2 ** 31 - 1, -(2 ** 31)];
const ours = fc.oneof(
  fc.constantFrom<unknown>(null, undefined, true, false, ...bounds),
  fc.integer(),
  fc.string({ unit: 'grapheme-ascii', maxLength: 61 }),
  fc.array(fc.integer({ min: 128, max: 255 }), { maxLength: 61 }).map((units) => String.fromCharCode(...units)),
);

/** V8 may write a computed integer as a double, but writes it as an integer after a round trip. */
const settled = (value: unknown): Uint8Array => serialize(deserialize(serialize(value)));

test('writes the same bytes as V8, and each reads those of the other', async () => {
  await fc.assert(
    fc.property(ours, (value) => {
      const bytes = encodePrimitive(value);
      expect([...(bytes ?? [])]).toEqual([...settled(value)]);
      expect(deserialize(bytes as Uint8Array)).toBe(value);
      expect(decodePrimitive(settled(value))).toBe(value);
    }),
    { numRuns: 2_000 },
  );
});

test.each([
  ['a fraction', 0.5],
  ['minus zero', -0],
  ['a number above 32 bits', 2 ** 31],
  ['a long string', 'a'.repeat(62)],
  ['a character above 255', 'Ā'],
  ['an object', {}],
  ['a bigint', 1n],
])('leaves %s to V8', (_name, value) => {
  expect(encodePrimitive(value)).toBeNull();
  expect(decodePrimitive(serialize(value))).toBe(notPrimitive);
});

test('leaves the bytes of another V8 version to V8', () => {
  const [mark = 0, version = 0, ...rest] = serialize(7);
  expect(decodePrimitive(Uint8Array.of(mark, version - 1, ...rest))).toBe(notPrimitive);
});
