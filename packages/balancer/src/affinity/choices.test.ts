import type { Stickiness } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { networkOf } from '../http/addresses.ts';
import { cookiesSet, sessionIdsFromResponse } from './session-ids.ts';
import { type App, addressOf, Browser, headersOf, minutes, Site } from './site.test-suite.ts';

const countOf = (site: Site, visits: number): { readonly [upstream: string]: number } => {
  const counts: Record<string, number> = {};
  for (let visit = 0; visit < visits; visit++) {
    const to = site.visit(new Browser(`client ${visit}`)) ?? 'nowhere';
    counts[to] = (counts[to] ?? 0) + 1;
  }
  return counts;
};

describe('users without a pin', () => {
  const upstreams = [
    { name: 'n1', url: 'http://n1', weight: 1, requestsMax: null },
    { name: 'n2', url: 'http://n2', weight: 3, requestsMax: null },
    { name: 'n3', url: 'http://n3', weight: 0, requestsMax: null },
  ];

  test('spreads users by weight, and gives none to weight 0', () => {
    const { n1 = 0, n2 = 0, n3 = 0 } = countOf(new Site([], { upstreams }), 2000);
    expect(n1 + n2).toBe(2000);
    expect(n2 / n1).toBeGreaterThan(2.5);
    expect(n2 / n1).toBeLessThan(3.5);
    expect(n3).toBe(0);
  });

  test('gives a busy upstream fewer users', () => {
    const site = new Site([]);
    site.set('n1', { inFlight: 50 });
    const { n1 = 0, n2 = 0, n3 = 0 } = countOf(site, 1000);
    expect(n1).toBe(0);
    expect(Math.min(n2, n3)).toBeGreaterThan(300);
  });

  test('gives a recovered upstream more users as it warms up', () => {
    const site = new Site([]);
    const shares = [0, 0.25, 0.5, 1].map((warmth) => {
      site.set('n1', { warmth });
      return countOf(site, 1000)['n1'] ?? 0;
    });
    expect(shares).toEqual([...shares].sort((a, b) => a - b));
    expect(shares[0]).toBeLessThan(20);
    expect(shares[3]).toBeGreaterThan(280);
  });

  test('spreads new clients over all addresses of a name, the busiest getting the fewest', () => {
    const site = new Site([]);
    const addresses = ['a', 'b', 'c', 'd'].map(addressOf);
    const [busy] = addresses;
    for (const name of ['n1', 'n2', 'n3']) site.set(name, { addresses });
    const seen = () => new Set(Array.from({ length: 200 }, () => site.send(new Browser()).at)).size;
    expect(seen()).toBe(4);
    for (const name of ['n1', 'n2', 'n3'])
      site.set(name, { addresses: addresses.map((one) => (one === busy ? { ...one, inFlight: 9 } : one)) });
    expect(seen()).toBe(3);
  });

  test('chooses no upstream when none accepts users', () => {
    const site = new Site([]);
    for (const name of ['n1', 'n2', 'n3']) site.set(name, { health: 'down' });
    expect(site.send(new Browser()).choice).toEqual({ kind: 'none', broken: null });
  });
});

describe('counting users', () => {
  test('counts a user from the second request on, and a moved one only once the old key is gone', () => {
    const site = new Site([
      { kind: 'insert', cookie: 'limpet-upstream', lifeMs: null, isSliding: false, sameSite: 'lax' },
    ]);
    const browser = new Browser();
    const counted = (): number | null => {
      const { respond, user } = site.send(browser);
      respond();
      return user;
    };
    expect(counted()).toBeNull();
    const first = counted();
    expect([first, counted()]).toEqual([expect.any(Number), first]);
    site.set(site.visit(browser) ?? '', { health: 'down' });
    expect(counted()).toBeNull();
    expect(counted()).not.toBe(first);
  });
});

describe('stickiness by hash', () => {
  const cases: readonly (readonly [Stickiness & { readonly kind: 'hash' }, (value: string) => string])[] = [
    [{ kind: 'hash', of: 'path', name: '' }, (value) => `/${value}?any=${Math.random()}`],
    [{ kind: 'hash', of: 'query', name: 'tenant' }, (value) => `/?page=2&tenant=${value}`],
  ];
  test.each(cases)(
    'sends equal values of $0.of to one upstream in all balancers, and elsewhere only while it is away',
    (method, at) => {
      const site = new Site([method], { failback: true });
      const targets = Array.from({ length: 60 }, (_, value) => at(`value${value}`));
      const homes = targets.map((target) => site.visit(new Browser(), target));
      expect(new Set(homes).size).toBe(3);
      site.addBalancer();
      expect(targets.map((target) => site.visit(new Browser('192.0.2.9'), target, { by: 1 }))).toEqual(homes);
      site.set('n1', { mode: 'drain' });
      // Old users cannot be told from new ones.
      expect(targets.map((target) => site.visit(new Browser(), target))).not.toContain('n1');
      site.set('n1', { mode: 'serve' });
      expect(targets.map((target) => site.visit(new Browser(), target))).toEqual(homes);
    },
  );

  test('chooses by load without the cookie, and by its value with it', () => {
    const site = new Site([{ kind: 'hash', of: 'cookie', name: 'basket' }]);
    const browser = new Browser();
    expect(site.send(browser).choice).toMatchObject({ by: 'load' });
    browser.storeCookie('basket=17; Path=/', site.nowMs);
    const { choice, to } = site.send(browser);
    expect(choice).toMatchObject({ by: 'hash' });
    const other = new Browser('198.51.100.1');
    other.storeCookie('basket=17; Path=/', site.nowMs);
    expect(site.visit(other)).toBe(to);
  });
});

test('uses the first of several methods that names an available upstream', () => {
  const site = new Site([
    { kind: 'route', cookie: 'JSESSIONID', parameter: null, separator: '.' },
    { kind: 'hash', of: 'query', name: 'tenant' },
  ]);
  const byHash = site.visit(new Browser(), '/?tenant=7') ?? '';
  const other = byHash === 'n1' ? 'n2' : 'n1';
  const browser = new Browser();
  browser.storeCookie(`JSESSIONID=1F.${other}`, site.nowMs);
  expect(site.send(browser, '/?tenant=7').choice).toMatchObject({ name: other, by: 'route' });
  site.set(other, { health: 'down' });
  expect(site.send(browser, '/?tenant=7').choice).toMatchObject({
    name: byHash,
    by: 'hash',
    broken: { by: 'route', from: other, why: 'down' },
  });
});

test('learns a route that is not the name of its upstream like a session id', () => {
  const app: App = (upstream, cookie) =>
    cookie === '' ? { setCookies: [`JSESSIONID=${upstream}A7.tomcat-${upstream}; Path=/`] } : {};
  const site = new Site([{ kind: 'route', cookie: 'JSESSIONID', parameter: null, separator: '.' }], { app });
  for (let user = 0; user < 20; user++) {
    const browser = new Browser(`198.51.100.${user}`);
    const home = site.visit(browser);
    expect(site.send(browser).choice).toMatchObject({ name: home, by: 'route', broken: null });
  }
});

test('learns no id from a sign-out', () => {
  const method = { kind: 'learn', cookie: 'PHPSESSID', header: 'X-Session', idleMs: minutes } as const;
  const nowMs = Date.UTC(2026, 0, 1);
  const learnedBy = (...setCookies: readonly string[]) => {
    const response = { setCookies, ...headersOf({}) };
    return sessionIdsFromResponse(method, response, cookiesSet(response, nowMs));
  };
  expect(learnedBy('PHPSESSID=abc; path=/', 'other=1')).toEqual(['abc']);
  expect(learnedBy('PHPSESSID=abc; Expires=Thu, 01 Jan 1970 00:00:00 GMT; Max-Age=60')).toEqual(['abc']);
  expect(learnedBy('PHPSESSID=deleted; expires=Thu, 01-Jan-1970 00:00:01 GMT; Max-Age=0; path=/')).toEqual([]);
  expect(learnedBy('PHPSESSID=deleted; expires=Thu, 01-Jan-1970 00:00:01 GMT')).toEqual([]);
  expect(learnedBy('PHPSESSID=; path=/', 'XPHPSESSID=abc')).toEqual([]);
  expect(sessionIdsFromResponse(method, { setCookies: [], ...headersOf({ 'x-session': 'q' }) }, [])).toEqual(['q']);
});

test('hashes all spellings of a network alike', () => {
  expect(networkOf('192.0.2.77', 24, 64)).toBe(networkOf('192.0.2.1', 24, 64));
  expect(networkOf('192.0.3.1', 24, 64)).not.toBe(networkOf('192.0.2.1', 24, 64));
  expect(networkOf('192.0.3.1', 23, 64)).toBe(networkOf('192.0.2.1', 23, 64));
  expect(networkOf('2001:DB8::1', 32, 64)).toBe(networkOf('2001:db8:0:0:ffff::', 32, 64));
  expect(networkOf('2001:db8:0:1::1', 32, 64)).not.toBe(networkOf('2001:db8::1', 32, 64));
  expect(networkOf('64:ff9b::192.0.2.1', 32, 128)).toBe(networkOf('64:ff9b::c000:201', 32, 128));
  expect(networkOf('2001:db8:0:1::1', 32, 56)).toBe(networkOf('2001:db8::1', 32, 56));
  for (const odd of ['', 'unix', '1.2.3', ':::', '1::2::3', '1:2:3', 'g::']) expect(networkOf(odd, 0, 0)).toBe(odd);
});

test('gives an ejected upstream no new users, unless it is the last', () => {
  const site = new Site([]);
  site.remove('n3');
  site.set('n1', { warmth: 0 });
  site.set('n2', { inFlight: 5 });
  expect(countOf(site, 200)).toEqual({ n2: 200 });
  site.set('n2', { health: 'down' });
  expect(countOf(site, 10)).toEqual({ n1: 10 });
});

describe.each<Stickiness>([
  { kind: 'insert', cookie: 'pin', lifeMs: null, isSliding: false, sameSite: 'lax' },
  { kind: 'ip', idleMs: minutes, bits4: 32, bits6: 64 },
  { kind: 'ip', idleMs: null, bits4: 32, bits6: 64 },
])('backup, %j', (method) => {
  const upstreams = ['n1', 'n2', 'spare'].map((name) => ({
    name,
    url: `http://${name}`,
    weight: 1,
    requestsMax: null,
    isBackup: name === 'spare',
  }));

  test.each([false, true])(
    'uses a backup only when all others are down, and moves its users back only with failback: %s',
    (failback) => {
      const site = new Site([method], { upstreams, failback });
      const browsers = Array.from({ length: 30 }, (_, at) => new Browser(`192.0.2.${at}`));
      const used = () => [...new Set(browsers.map((browser) => site.visit(browser)))].sort();
      expect(used()).toEqual(['n1', 'n2']);
      site.set('n1', { health: 'down' });
      expect(used()).toEqual(['n2']);
      site.set('n2', { health: 'down' });
      browsers.push(new Browser('192.0.2.99'));
      expect(used()).toEqual(['spare']);
      site.set('n2', { health: 'up' });
      site.nowMs += 1_000;
      expect(used()).toEqual([failback ? 'n2' : 'spare']);
    },
  );
});
