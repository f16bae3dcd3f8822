import { expect, test } from 'vitest';
import { resolveOptions } from '../options/resolve-options.ts';
import { planPools } from './plan-pools.ts';

const resolve = (values: Record<string, unknown>, flags: Record<string, string[]> = {}) =>
  resolveOptions({
    flags: new Map(Object.entries(flags)),
    environment: {},
    file: { path: '/a/limpet.config.yaml', folder: '/a', values },
    folder: '/srv',
  });
const upstream = { n1: 'http://a', c1: { url: 'http://b', version: 'v2' } };
const problemsOf = (pool: Record<string, unknown>) => resolve({ pools: { shop: { upstream, ...pool } } }).problems;

test('reads the versions of a pool as an object or a line, and inherits them otherwise', () => {
  const rules = { shares: { v2: 5 }, header: 'x-version', cookie: 'version' };
  const versions = { shares: { v2: 5 }, header: 'X-Version', cookie: 'version' };
  const { settings, problems } = resolve({ pools: { shop: { upstream, versions } } });
  expect(problems).toEqual([]);
  const [shop] = planPools(settings);
  expect(shop?.versions).toEqual(rules);
  expect(shop?.upstreams.map(({ version }) => version)).toEqual([undefined, 'v2']);
  const line = resolve(
    { pools: { blog: { upstream, paths: ['/blog'] }, old: { upstream, paths: ['/old'], versions: {} } } },
    { '--upstream': ['n1=http://a', 'c1=http://b;version=v2'], '--versions': ['v2=5;header=X-Version;cookie=version'] },
  );
  expect(line.problems).toEqual([]);
  const none = { shares: {}, header: null, cookie: null };
  expect(planPools(line.settings).map((pool) => pool.versions)).toEqual([rules, none, rules]);
});

test('reports every mistake in versions with its path', () => {
  const file = 'in /a/limpet.config.yaml';
  const shares = { v2: 'half', 'v 3': 1, v4: 60, v5: 50 };
  expect(problemsOf({ versions: { shares, headers: 'a', cookie: 'a b' } })).toEqual([
    `"pools.shop.versions.headers" ${file} is not a known key: did you mean header?`,
    `"pools.shop.versions.shares.v2" ${file} is half: expected a whole number from 0 to 100`,
    expect.stringMatching(
      /^"pools\.shop\.versions\.shares" in \/a\/limpet\.config\.yaml has v 3: whole percentages of new/,
    ),
    `"pools.shop.versions.shares" ${file} has 110 percent: the shares must add up to at most 100`,
    expect.stringMatching(
      /^"pools\.shop\.versions\.cookie" in \/a\/limpet\.config\.yaml is a b: expected a cookie name/,
    ),
  ]);
  expect(problemsOf({ versions: 'v2' })[0]).toMatch(
    /^"pools\.shop\.versions\.shares" in \S+ has v2: whole percentages of new/,
  );
});

test('refuses versions without an upstream, shares without a remembering stickiness, and ambiguous names', () => {
  const versions = { shares: { v2: 5 } };
  const c1 = { url: 'http://b', version: 'v2' };
  for (const [pool, why] of [
    [{ versions: { shares: { v3: 5 } } }, 'versions has a share for v3, but no upstream runs that version'],
    [{ versions: { shares: { main: 5 } } }, 'versions has a share for main, which gets all remaining users'],
    [{ upstream: { n1: { ...c1, version: 'v1' }, c1 } }, 'its upstreams run the versions v1 and v2, so none is left'],
    [{ upstream: { n1: 'http://a', v2: c1 } }, 'v2 is an upstream and a version'],
    [{ versions, stickiness: 'none' }, 'versions has shares, but stickiness none does not remember users'],
    [
      { versions, stickiness: 'insert,hash;of=path' },
      'versions has shares, but stickiness hash does not remember users',
    ],
    [{ versions, stickiness: 'ip;idle=0' }, 'versions has shares, but stickiness ip;idle=0 does not remember users'],
  ] as const) {
    expect(problemsOf(pool)).toEqual([expect.stringContaining(`pool shop: ${why}`)]);
  }
  expect(problemsOf({ versions: { header: 'x-version' }, stickiness: 'hash;of=path' })).toEqual([]);
  expect(problemsOf({ versions, stickiness: 'ip' })).toEqual([]);
});
