import type { PoolPlan } from '@limpet/config';
import type { Stickiness, UpstreamPlan } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { type App, Browser, hours, Site } from './site.test-suite.ts';

const insert: Stickiness = { kind: 'insert', cookie: 'pin', lifeMs: null, isSliding: false, sameSite: 'lax' };
const learn: Stickiness = { kind: 'learn', cookie: 'SID', header: null, idleMs: hours };
const route: Stickiness = { kind: 'route', cookie: 'SID', parameter: null, separator: '.' };

/** Like Tomcat, starts a new session for an id from another upstream. */
function withSessions(): App {
  const sessions = new Map<string, string>();
  return (upstream, cookie) => {
    const id = /\bSID=([^;]+)/.exec(cookie)?.[1] ?? '';
    if (sessions.get(id) === upstream) return {};
    const fresh = `${sessions.size}.${upstream}`;
    sessions.set(fresh, upstream);
    return { setCookies: [`SID=${fresh}; Path=/`] };
  };
}

const upstream = (name: string): UpstreamPlan => ({
  name,
  url: `http://${name}`,
  weight: 1,
  requestsMax: null,
  ...(name.startsWith('c') && { version: 'v2' }),
});
const upstreams = ['n1', 'n2', 'n3', 'c1', 'c2'].map(upstream);
const sharing = (share: number) => ({ header: 'x-version', cookie: 'version', shares: { v2: share } });

const open = (ways: readonly Stickiness[], options: Partial<PoolPlan> & { readonly balancers?: number } = {}): Site =>
  new Site(ways, { upstreams, versions: sharing(5), app: withSessions(), ...options });

/** Each browser has its own fingerprint, so they form no new-client group. */
const browsers = (count: number): readonly Browser[] =>
  Array.from({ length: count }, (_, at) => new Browser('192.0.2.1', { 'user-agent': `browser ${at}` }));

const versionAt = (name: string | null): string => (name?.startsWith('c') ? 'v2' : 'main');

/** A pseudo-random order that is the same in every run. */
function* shuffled<T>(all: readonly T[], count: number): Generator<T> {
  let seed = 7;
  for (let at = 0; at < count; at++) {
    seed = (seed * 48_271) % 0x7fffffff;
    const one = all[seed % all.length];
    if (one !== undefined) yield one;
  }
}

describe.each([
  ['an inserted cookie', [insert]],
  ['a learnt cookie', [learn]],
  ['routes in session ids, else a learnt cookie', [route, learn]],
])('versions of a pool with %s', (_, ways) => {
  test('keeps 1,000 users at their versions when an upstream of a 5 % canary dies and the configuration changes', () => {
    const site = open(ways);
    const users = browsers(1_000);
    const drawn = new Map(users.map((user) => [user, versionAt(site.visit(user))]));
    const canary = [...drawn.values()].filter((version) => version === 'v2').length;
    // The draws are independent: mean 50, standard deviation 7. Four deviations are allowed.
    expect(Math.abs(canary - 50)).toBeLessThan(28);
    const click = (dead: readonly string[] = []): void => {
      for (const user of shuffled(users, 3_000)) {
        const to = site.visit(user, '/', { dead });
        expect(versionAt(to)).toBe(drawn.get(user));
        expect(dead).not.toContain(to);
      }
    };
    click();
    // Requests fail before the upstream is marked as down.
    click(['c1']);
    site.set('c1', { health: 'down' });
    click();
    site.reload({ upstreams: ['n1', 'n3', 'c2', 'c3'].map(upstream), versions: sharing(50) });
    click();
    site.reload({ versions: sharing(0) });
    click();
    expect(browsers(200).filter((user) => versionAt(site.visit(user)) === 'v2')).toEqual([]);
  });

  test('sends no request to a recalled version, and nobody back when it opens again', () => {
    const site = open(ways, { versions: sharing(50) });
    const users = browsers(100);
    for (const user of users) site.visit(user);
    for (const name of ['c1', 'c2']) site.set(name, { mode: 'off' });
    const homes = users.map((user) => site.visit(user));
    expect(homes.filter((name) => versionAt(name) === 'v2')).toEqual([]);
    for (const name of ['c1', 'c2']) site.set(name, { mode: 'serve' });
    expect(users.map((user) => site.visit(user))).toEqual(homes);
  });

  test('follows a link to a version or an upstream, and back to the former upstream', () => {
    const site = open(ways, { versions: sharing(0) });
    const [user = new Browser(), other = new Browser()] = browsers(2);
    const home = site.visit(user);
    expect(site.openPinLink(user, 'v2')).toBe(true);
    const away = site.visit(user);
    expect(versionAt(away)).toBe('v2');
    // Following the link again keeps the user on the same upstream.
    site.openPinLink(user, 'v2');
    for (let visit = 0; visit < 10; visit++) expect(site.send(user).choice).toMatchObject({ name: away, by: 'link' });
    expect(versionAt(site.visit(other))).toBe('main');
    site.set(away ?? '', { health: 'down' });
    const next = ['c1', 'c2'].find((name) => name !== away);
    expect([site.visit(user), site.visit(user)]).toEqual([next, next]);
    site.openPinLink(user, null);
    const back = site.visit(user);
    expect([versionAt(back), site.visit(user)]).toEqual(['main', back]);
    // With the other methods, the upstream has overwritten the cookie that held the user's old session id.
    if (ways[0] === insert) expect(back).toBe(home);
    expect(site.openPinLink(user, 'c1')).toBe(away !== 'c1');
    expect(site.openPinLink(user, next ?? '')).toBe(true);
    expect(site.visit(user)).toBe(next);
  });

  test('a link to a withdrawn target is not followed, and users who were there return to their former upstream for good', () => {
    const site = open(ways, { versions: sharing(0) });
    const [user = new Browser()] = browsers(1);
    site.visit(user);
    site.openPinLink(user, 'c1');
    expect(site.visit(user)).toBe('c1');
    for (const name of ['c1', 'c2']) site.set(name, { mode: 'off' });
    expect(versionAt(site.visit(user))).toBe('main');
    expect(site.openPinLink(user, 'c1')).toBe(false);
    expect(site.openPinLink(user, 'v2')).toBe(false);
    expect(site.openPinLink(user, 'v9')).toBe(false);
    for (const name of ['c1', 'c2']) site.set(name, { mode: 'serve' });
    expect(versionAt(site.visit(user))).toBe('main');
  });
});

test('gives a new user the version that a header or cookie names, and keeps the user there without it', () => {
  const site = open([insert], { versions: sharing(0) });
  const named = new Browser('192.0.2.1', { 'user-agent': 'a', 'x-version': 'v2' });
  const other = new Browser('192.0.2.1', { 'user-agent': 'a' });
  // Concurrent clients with the same fingerprint must still get their own versions.
  const [first, second] = [site.send(other), site.send(named)];
  expect([versionAt(first.to), versionAt(second.to)]).toEqual(['main', 'v2']);
  second.respond();
  for (const cookie of named.cookies(site.nowMs).split('; ')) other.storeCookie(cookie, site.nowMs);
  expect(site.visit(other)).toBe(second.to);
  const byCookie = new Browser('192.0.2.1', { 'user-agent': 'b' });
  byCookie.storeCookie('version=v2', site.nowMs);
  expect(versionAt(site.visit(byCookie))).toBe('v2');
});

test('uses the other version if no upstream of one can serve, and says so in the choice', () => {
  const site = open([insert], { versions: sharing(100) });
  const [user = new Browser(), newClient = new Browser(), late = new Browser()] = browsers(3);
  expect(versionAt(site.visit(user))).toBe('v2');
  for (const name of ['c1', 'c2']) site.set(name, { health: 'down' });
  expect(site.send(newClient).choice).toMatchObject({ by: 'load', broken: null, strayedFrom: 'v2' });
  const moved = site.send(user);
  expect(moved.choice).toMatchObject({ by: 'moved', broken: { why: 'down' }, strayedFrom: 'v2' });
  moved.respond();
  site.reload({ versions: sharing(0) });
  for (const name of ['n1', 'n2', 'n3']) site.set(name, { health: 'down' });
  site.set('c2', { health: 'up' });
  expect(site.send(user).choice).toMatchObject({ name: 'c2', by: 'moved', strayedFrom: 'main' });
  expect(site.send(late).choice).toMatchObject({ name: 'c2', by: 'load', strayedFrom: 'main' });
  // A version that the operator has taken out of service does not count as missing.
  site.set('n1', { health: 'up' });
  site.reload({ versions: sharing(100) });
  site.set('c1', { mode: 'off' });
  site.set('c2', { mode: 'drain' });
  expect(site.send(late).choice).toMatchObject({ name: 'n1', strayedFrom: null });
});

test('under a hash, gives a version only to those who name it, and always the same upstream of it', () => {
  const byTenant = open([{ kind: 'hash', of: 'query', name: 't' }], { versions: sharing(0) });
  const named = new Browser('192.0.2.1', { 'x-version': 'v2' });
  const tenants = Array.from({ length: 50 }, (_, tenant) => `/?t=${tenant}`);
  const visitAll = (browser: Browser) => tenants.map((tenant) => byTenant.visit(browser, tenant));
  const [homes, canaries] = [visitAll(new Browser()), visitAll(named)];
  expect([new Set(homes), new Set(canaries)]).toEqual([new Set(['n1', 'n2', 'n3']), new Set(['c1', 'c2'])]);
  expect([visitAll(new Browser()), visitAll(named)]).toEqual([homes, canaries]);
});

test('gives each browser one version, and each version its share, when first requests reach several balancers', () => {
  const together = open([insert], { versions: sharing(20), balancers: 3 });
  for (const _ of [1, 2]) together.addBalancer();
  const first = Array.from({ length: 500 }, (_, at) => {
    const browser = new Browser('192.0.2.1', { 'user-agent': `${at}`, 'accept-language': 'en' });
    const sent = [0, 1, 2].map((by) => together.send(browser, '/', { by }).to);
    expect(new Set(sent).size).toBe(1);
    return versionAt(sent[0] ?? null);
  });
  const share = first.filter((version) => version === 'v2').length / first.length;
  expect(Math.abs(share - 0.2)).toBeLessThan(0.07);
});
