import { deserialize, serialize } from 'node:v8';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { load, type Replacement, type SiteName, sites } from './builds.test-suite.ts';
import type { Build } from './copies-programs.test-suite.ts';

/** How an app may keep the lines of its cart. */
const containers = {
  list: (parts: unknown[]) => parts,
  'by name': (parts: unknown[]) => Object.fromEntries(parts.map((part, at) => [`sku-${at}`, part])),
  'by id': (parts: unknown[]) => Object.fromEntries(parts.map((part, at) => [731 + at, part])),
  'by barcode': (parts: unknown[]) => Object.fromEntries(parts.map((part, at) => [2e12 + at, part])),
  Map: (parts: unknown[]) => new Map(parts.map((part, at) => [at, part])),
  Set: (parts: unknown[]) => new Set(parts),
  'list with a shared line': (parts: unknown[]) => [...parts, parts[0]],
};

const stories = fc.record({
  nesting: fc.array(fc.constantFrom(...(Object.keys(containers) as (keyof typeof containers)[])), {
    minLength: 1,
    maxLength: 2,
  }),
  // The longer carts are beyond the size up to which Limpet encodes a Map itself.
  length: fc.constantFrom(1, 3, 400),
  extra: fc.constantFrom<unknown>(null, -0, Number.NaN, new Date(0), 'ü', '€', [1, 2]),
  /** What the same field holds in other users' carts. */
  otherPrices: fc.array(fc.constantFrom<unknown>(19.99, 2 ** 31, 'free', null), { minLength: 1, maxLength: 2 }),
  areOthersEarly: fc.boolean(),
  isKilled: fc.boolean(),
  assignsCopy: fc.boolean(),
});
type Story = typeof stories extends fc.Arbitrary<infer Drawn> ? Drawn : never;

let storiesRun = 0;

/** Whether the request has written the cart. */
function writes(name: SiteName, build: Build, story: Story): boolean {
  // V8 keeps a layout for as long as the process lives, so each story has a field of its own.
  const field = `price${storiesRun++}`;
  const cartOf = (price: unknown): unknown => {
    const lines = Array.from({ length: story.length }, () => ({ [field]: price, count: 1, extra: story.extra }));
    const cart = story.nesting.reduce((parts: unknown[], kind) => [containers[kind](parts)], lines)[0];
    return deserialize(serialize(cart));
  };
  // A layout that no object has may be collected, so these live until the story ends.
  const carts = [cartOf(20)];
  const serveOthers = (): void => {
    for (const price of story.otherPrices) carts.push(cartOf(price));
  };
  const site = sites[name](build, { cart: carts[0] });
  if (story.isKilled) site.kill();
  const stored = site.bytesOf('cart');
  if (story.areOthersEarly) serveOthers();
  const { session, end } = site.begin();
  const cart = session['cart'];
  if (!story.areOthersEarly) serveOthers();
  if (story.assignsCopy) session['cart'] = structuredClone(cart);
  end();
  return site.bytesOf('cart') !== stored;
}

const numRuns = Number(process.env['LIMPET_FUZZ_CASES'] ?? 200);
const writesNothing = (site: SiteName, build: Build) => fc.property(stories, (story) => !writes(site, build, story));

describe("a request that changes nothing, while other users' values change V8's layout,", () => {
  test.for(Object.keys(sites) as SiteName[])('writes nothing in %s', async (site) => {
    await fc.assert(writesNothing(site, await load()), { numRuns });
  });

  const byBytes: Replacement = ['same-value.ts', 'isSameDecoded(decode(a), decode(b))', 'false'];

  test.for<SiteName>(['session()', 'a store that keeps types', 'a store that shares its objects'])(
    'writes in %s with a mutant that takes other bytes for another value',
    async (site) => {
      await expect(
        fc.assert(writesNothing(site, await load(byBytes)), { numRuns: 5_000, endOnFailure: true }),
      ).rejects.toThrow('Property failed after');
    },
  );
});
