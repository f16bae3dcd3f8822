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
    expect.stringMatching(/^"pools\.shop\.versions\.shares" in \/a\/limpet\.config\.yaml has v 3: percent of the new/),
    `"pools.shop.versions.shares" ${file} has 110 percent: 100 together at most`,
    expect.stringMatching(
      /^"pools\.shop\.versions\.cookie" in \/a\/limpet\.config\.yaml is a b: expected a cookie name/,
    ),
  ]);
  expect(problemsOf({ versions: 'v2' })[0]).toMatch(
    /^"pools\.shop\.versions\.shares" in \S+ has v2: percent of the new/,
  );
});

test('refuses versions without an upstream, shares without a remembering stickiness, and ambiguous names', () => {
  const versions = { shares: { v2: 5 } };
  const c1 = { url: 'http://b', version: 'v2' };
  for (const [pool, why] of [
    [{ versions: { shares: { v3: 5 } } }, 'versions has a share for v3, and no upstream is of that version'],
    [{ versions: { shares: { main: 5 } } }, 'versions has a share for main, which has whatever the others leave'],
    [{ upstream: { n1: { ...c1, version: 'v1' }, c1 } }, 'its upstreams are of versions v1 and v2, and none is for'],
    [{ upstream: { n1: 'http://a', v2: c1 } }, 'v2 is an upstream and a version'],
    [{ versions, stickiness: 'none' }, 'versions has shares, and stickiness none remembers nobody'],
    [{ versions, stickiness: 'insert,hash;of=path' }, 'versions has shares, and stickiness hash remembers nobody'],
    [{ versions, stickiness: 'ip;idle=0' }, 'versions has shares, and stickiness ip;idle=0 remembers nobody'],
  ] as const) {
    expect(problemsOf(pool)).toEqual([expect.stringContaining(`pool shop: ${why}`)]);
  }
  expect(problemsOf({ versions: { header: 'x-version' }, stickiness: 'hash;of=path' })).toEqual([]);
  expect(problemsOf({ versions, stickiness: 'ip' })).toEqual([]);
});
