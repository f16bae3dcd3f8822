import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { decode, encode } from './codec.ts';
import { estimateHeapBytes } from './heap-size.ts';
import { copyTree } from './tree.ts';

setFlagsFromString('--expose-gc');
setFlagsFromString('--retain-maps-for-n-gc=0');
const collectGarbage: () => void = runInNewContext('gc');

/** Makes values of one shape, each with other contents. */
interface Shape {
  readonly name: string;
  make(): unknown;
}

let serial = 0;
const shapesOf = (makers: Record<string, () => unknown>): Shape[] =>
  Object.entries(makers).map(([name, make]) => ({ name, make }));

const leaves = shapesOf({
  null: () => null,
  count: () => serial++ % 100,
  price: () => serial++ / 2,
  date: () => new Date(1.7e12 + serial++),
  word: () => `w${serial++}`,
  'wide text': () => `${serial++}`.padEnd(60, '€'),
});

const keyKinds = Object.entries<(at: number) => string>({
  fixed: (at) => `field${at}`,
  optional: (at) => `field${at}${Math.imul(serial++, 0x9e3779b1) >>> 31}`,
  unique: () => `sku-${serial++}`,
  'small id': () => String((37 * serial++) % 1_000),
  'large id': () => String(1e12 + serial++),
});

/** Lists and objects with one of these sizes, whose parts have one of the shapes. */
const around = (parts: fc.Arbitrary<Shape>, ...sizes: number[]): fc.Arbitrary<Shape> =>
  fc
    .tuple(parts, fc.constantFrom(...sizes), fc.option(fc.constantFrom(...keyKinds), { freq: 3 }))
    .map(([part, length, keys]) => ({
      name: `${length} ${keys === null ? 'elements' : `${keys[0]} keys`} of ${part.name}`,
      make() {
        const values = Array.from({ length }, part.make);
        return keys === null ? values : Object.fromEntries(values.map((value, at) => [keys[1](at), value]));
      },
    }));

const leaf = fc.constantFrom(...leaves);
const shapes = around(
  fc.oneof(leaf, around(leaf, 0, 1, 5, 16, 20, 140), around(around(leaf, 0, 1, 3), 1, 6)),
  10,
  40,
  200,
);

const readers = {
  "V8's deserializer": (value: unknown) => decode(encode('value', value)),
  'JSON.parse': (value: unknown) => JSON.parse(JSON.stringify(value)),
};

function liveBytes(): number {
  // What a deserializer has held is free only after the deserializer itself.
  collectGarbage();
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

const filledBytes = 2e6;

/** What originals of this shape take in the heap, as a share of their estimate. Null if they get no originals. */
function measureShare(read: () => object): number | null {
  if (estimateHeapBytes(read()) === Number.POSITIVE_INFINITY) return null;
  const originals: object[] = [];
  let estimate = 0;
  while (estimate < filledBytes) {
    const original = read();
    estimate += estimateHeapBytes(original);
    copyTree(original);
    originals.push(original);
  }
  const withOriginals = liveBytes();
  originals.length = 0;
  return (withOriginals - liveBytes()) / estimate;
}

test.each(Object.entries(readers))('the trees that %s makes take no more heap than their estimate', async (_, read) => {
  const drawn = await fc.sample(shapes, { numRuns: Number(process.env['LIMPET_FUZZ_CASES'] ?? 60) });
  const shares = drawn.map(({ name, make }) => ({ name, share: measureShare(() => read(make())) ?? 0 }));
  expect(shares.filter(({ share }) => share > 1)).toEqual([]);
  expect(Math.max(...shares.map(({ share }) => share))).toBeGreaterThan(0.5);
});
