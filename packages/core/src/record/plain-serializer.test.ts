import { types } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PlainSerializer } from './plain-serializer.ts';

const plain = new PlainSerializer({ isProxy: types.isProxy, bufferPrototype: Buffer.prototype });

const text = fc.oneof(fc.string(), fc.string({ unit: 'binary' }), fc.constantFrom('\ud800', 'é', 'Ā'.repeat(70)));
const key = fc.oneof(
  text.map((rest) => `k${rest}`),
  fc.nat().map(String),
  fc.constantFrom('', '__proto__', '01', '1a', '1e3', '1.5'),
  fc.constantFrom(2 ** 31 - 1, 2 ** 31, 2 ** 32 - 2, 2 ** 32 - 1, 2 ** 32, 4_006_381_333_931).map(String),
);
/**
 * V8 writes a whole number as a double if objects of the same shape have had a double in its place. fast-check may hand over its whole
 * numbers as doubles, which `| 0` converts.
 */
const objectOf = (entries: readonly (readonly [string, unknown])[]): object =>
  Object.fromEntries(
    entries.map(([name, value]) => [
      name,
      typeof value === 'number' && Object.is(value | 0, value) ? value | 0 : value,
    ]),
  );
const valueWith = (number: fc.Arbitrary<number>) =>
  fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom(null, undefined, true, false),
      number,
      text,
      fc.date({ noInvalidDate: true }),
      fc.uint8Array(),
      fc.uint8Array().map((bytes) => Buffer.from(bytes)),
      fc.array(number, { minLength: 60, maxLength: 70 }),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.array(fc.tuple(key, tie('value')), { maxLength: 4 }).map(objectOf),
      fc.array(fc.tuple(text, tie('value')), { maxLength: 4 }).map((entries) => new Map(entries)),
    ),
  })).value;

test('writes the bytes that V8 writes for a value that it has read before', async () => {
  const isSame = (value: unknown): void => {
    const bytes = Buffer.from(plain.serialize(value) ?? []);
    expect(bytes.subarray(2)).toEqual(serialize(deserialize(bytes)).subarray(2));
  };
  await fc.assert(fc.property(valueWith(fc.integer()), isSame), { numRuns: 2_000 });
});

test('writes what V8 reads as the same value', async () => {
  const isRead = (value: unknown): void => {
    expect(deserialize(Buffer.from(plain.serialize(value) ?? []))).toStrictEqual(deserialize(serialize(value)));
  };
  await fc.assert(fc.property(valueWith(fc.oneof(fc.integer(), fc.double())), isRead), { numRuns: 2_000 });
});

test('writes the same bytes again for the value that V8 has read from them', async () => {
  const isStable = (value: unknown): void => {
    const bytes = Buffer.from(plain.serialize(value) ?? []);
    expect(Buffer.from(plain.serialize(deserialize(bytes)) ?? [])).toEqual(bytes);
  };
  await fc.assert(fc.property(valueWith(fc.oneof(fc.integer(), fc.double())), isStable), { numRuns: 2_000 });
  const negativeNan = Buffer.from('fff8000000000000', 'hex').readDoubleBE();
  isStable(negativeNan);
  isStable([0.5 + 0.5, -0, new Date(Number.NaN)]);
});

test('keeps cycles and shared objects', () => {
  const shared = { at: new Date(0), bytes: Buffer.of(1) };
  const list = [shared.bytes, shared, shared.at];
  const value: Record<string, unknown> = { shared, list };
  value.self = value;
  const read = deserialize(Buffer.from(plain.serialize(value) ?? []));
  expect(read).toEqual(value);
  expect(read.self).toBe(read);
  for (const [at, part] of [read.shared.bytes, read.shared, read.shared.at].entries()) expect(read.list[at]).toBe(part);
});

test('gives either all of a value or nothing, at every size around its limit', () => {
  const results = Array.from({ length: 64 }, (_, at) => {
    const value = ['x'.repeat(8_130 + at), 0.5, 'Ā', Buffer.of(1, 2)];
    const bytes = plain.serialize(value);
    if (bytes !== null) expect(deserialize(Buffer.from(bytes))).toEqual(value);
    return bytes === null;
  });
  expect([results[0], results.at(-1)]).toEqual([false, true]);
});

test.each([
  ['a function', () => {}],
  ['a symbol', Symbol('s')],
  ['a bigint', 1n],
  ['a Proxy', new Proxy({}, {})],
  ['an array with a hole', new Array(2)],
  ['an array with a named property in place of a hole', Object.assign(new Array(1), { name: 'list' })],
  ['a Set', new Set([1])],
  ['an instance of a class', new (class Cart {})()],
  ['an object that only has the prototype of a date', Object.create(Date.prototype)],
])('leaves %s to V8', (_, value) => {
  expect(plain.serialize({ value })).toBeNull();
});

test('is not disturbed by a getter that serializes another value', () => {
  const value = {
    first: 'a',
    get second() {
      return plain.serialize('another value');
    },
  };
  expect(deserialize(Buffer.from(plain.serialize(value) ?? []))).toEqual({ first: 'a', second: null });
});
