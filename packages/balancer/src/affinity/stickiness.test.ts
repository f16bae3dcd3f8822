import type { Stickiness } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { type App, addressOf, Browser, hours, minutes, Site } from './site.test-suite.ts';

const route: Stickiness = { kind: 'route', cookie: 'JSESSIONID', parameter: 'jsessionid', separator: '.' };
const learn: Stickiness = { kind: 'learn', cookie: 'connect.sid', header: null, idleMs: 30 * minutes };
const insert: Stickiness = { kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' };
const ip: Stickiness = { kind: 'ip', idleMs: 3 * hours, bits4: 32, bits6: 64 };

/** Like Tomcat with a jvmRoute, starts a session for a client that has none or has one from another upstream. */
const tomcat: App = (upstream, cookie) =>
  cookie.endsWith(`.${upstream}`) ? {} : { setCookies: [`JSESSIONID=${nextId()}.${upstream}; Path=/; HttpOnly`] };

/** Keeps the id that the client sends. */
const express: App = (_, cookie) =>
  cookie.includes('connect.sid') ? {} : { setCookies: [`connect.sid=s%3A${nextId()}.signature; Path=/`] };

let ids = 0;
const nextId = (): string => `A${ids++}`;

const others = (upstream: string | null): string[] => ['n1', 'n2', 'n3'].filter((name) => name !== upstream);

const methods: readonly (readonly [string, readonly Stickiness[], App | undefined])[] = [
  ['route', [route], tomcat],
  ['learn', [learn], express],
  ['insert', [insert], undefined],
  ['ip', [ip], undefined],
  ['route, else insert', [route, insert], undefined],
];

describe.each(methods)('stickiness by %s', (_, stickiness, app) => {
  const createSite = (options = {}) => new Site(stickiness, app === undefined ? options : { app, ...options });

  test('keeps each user at one upstream, and spreads users over all', () => {
    const site = createSite();
    const homes = new Set<string | null>();
    for (let user = 0; user < 30; user++) {
      const browser = new Browser(`198.51.100.${user}`);
      const home = site.visit(browser);
      homes.add(home);
      if (home !== null) site.set(home, { inFlight: 90 });
      for (let visit = 0; visit < 5; visit++) expect(site.visit(browser)).toBe(home);
      if (home !== null) site.set(home, { inFlight: 0 });
    }
    expect([...homes].sort()).toEqual(['n1', 'n2', 'n3']);
  });

  test('serves the request elsewhere when its upstream is dead, and keeps the user there afterwards', () => {
    const site = createSite();
    const browser = new Browser();
    const home = site.visit(browser) ?? '';
    const sent = site.send(browser, '/', { dead: [home] });
    expect(others(home)).toContain(sent.to);
    expect(sent.choice.broken).toMatchObject({ from: home, why: 'failed' });
    sent.respond();
    site.set(home, { health: 'down' });
    expect(site.visit(browser)).toBe(sent.to);
    site.set(home, { health: 'up' });
    const next = site.send(browser);
    expect(next.to).toBe(sent.to);
    expect(next.choice.broken).toBeNull();
  });

  test('moves a user whose upstream is full or off, and gives the reason', () => {
    for (const [change, why] of [
      [{ isFull: true }, 'full'],
      [{ mode: 'off' }, 'off'],
      [{ health: 'down' }, 'down'],
    ] as const) {
      const site = createSite();
      const browser = new Browser();
      const home = site.visit(browser) ?? '';
      site.set(home, change);
      const sent = site.send(browser);
      expect(others(home)).toContain(sent.to);
      expect(sent.choice.broken).toMatchObject({ from: home, why });
    }
  });

  test('keeps the users of a draining upstream, and sends new ones elsewhere', () => {
    const site = createSite();
    const old = new Browser('192.0.2.1');
    const home = site.visit(old) ?? '';
    site.set(home, { mode: 'drain' });
    expect(site.visit(old)).toBe(home);
    for (let user = 0; user < 20; user++) expect(site.visit(new Browser(`198.51.100.${user}`))).not.toBe(home);
  });

  test('returns a user to the recovered upstream with failback', () => {
    // An app that keeps ids as they are: with one that begins a new session elsewhere there is nothing to return to.
    const site = createSite({ failback: true, ...(stickiness[0]?.kind === 'route' ? { app: firstRoute } : {}) });
    const browser = new Browser();
    const home = site.visit(browser) ?? '';
    site.set(home, { health: 'down' });
    const refuge = site.visit(browser);
    expect(others(home)).toContain(refuge);
    expect(site.visit(browser)).toBe(refuge);
    site.set(home, { health: 'up' });
    expect(site.visit(browser)).toBe(home);
  });

  test('keeps a user at one of the three addresses of a name, and at the next when that one goes', () => {
    const upstreams = [{ name: 'shop', url: 'http://shop', weight: 1, requestsMax: null }];
    const site = createSite({ upstreams });
    const [a, b, c, d] = ['a', 'b', 'c', 'd'].map(addressOf);
    if (!a || !b || !c || !d) throw new Error('four addresses are needed');
    site.set('shop', { addresses: [a, b, c] });
    const browser = new Browser();
    const first = site.send(browser);
    first.respond();
    for (let visit = 0; visit < 5; visit++) expect(site.send(browser).at).toBe(first.at);
    site.set('shop', { addresses: [a, b, c, d].filter((address) => address !== first.at) });
    const moved = site.send(browser);
    expect(moved.choice).toMatchObject({ name: 'shop', broken: { from: 'shop', why: 'gone' } });
    moved.respond();
    site.set('shop', { addresses: [d, c, b, a] });
    for (let visit = 0; visit < 5; visit++)
      expect(site.send(browser)).toMatchObject({ at: moved.at, choice: { broken: null } });
  });

  test('sends a user to one upstream from two balancers, also after one of them has died', () => {
    const site = createSite();
    site.addBalancer();
    const browsers = Array.from({ length: 20 }, (__, user) => new Browser(`198.51.100.${user}`));
    const homes = browsers.map((browser) => site.visit(browser, '/', { by: 0 }));
    expect(browsers.map((browser) => site.visit(browser, '/', { by: 1 }))).toEqual(homes);
    site.killBalancer();
    site.addBalancer();
    site.killBalancer();
    expect(browsers.map((browser) => site.visit(browser))).toEqual(homes);
  });

  test('sends six parallel requests of a new client to one upstream', () => {
    const site = createSite();
    for (let user = 0; user < 20; user++) {
      const browser = new Browser(`198.51.100.${user}`);
      const sent = Array.from({ length: 6 }, (__, request) => site.send(browser, `/${request}`));
      expect(new Set(sent.map(({ to }) => to)).size).toBe(1);
      for (const { respond } of sent) respond();
      expect(site.visit(browser)).toBe(sent[0]?.to);
    }
  });

  test('sends six parallel requests of a new client to one upstream from three balancers, and spreads such clients', () => {
    const site = new Site([insert], { balancers: 3 });
    site.addBalancer();
    site.addBalancer();
    const begun = new Map<string | null, number>();
    for (let user = 0; user < 200; user++) {
      const browser = new Browser(`198.51.100.${user}`);
      const sent = Array.from({ length: 6 }, (__, request) => site.send(browser, `/${request}`, { by: request % 3 }));
      const [first] = sent;
      expect(new Set(sent.map(({ to }) => to)).size).toBe(1);
      begun.set(first?.to ?? null, (begun.get(first?.to ?? null) ?? 0) + 1);
      for (const { respond } of sent) respond();
      expect(site.visit(browser, '/', { by: 1 })).toBe(first?.to);
    }
    expect([...begun.keys()].sort()).toEqual(['n1', 'n2', 'n3']);
    for (const count of begun.values()) expect(count).toBeGreaterThan(40);
  });
});

/** Tomcat with replication and without its valve: the session goes on elsewhere under the id that it has. */
const firstRoute: App = (upstream, cookie) =>
  cookie === '' ? { setCookies: [`JSESSIONID=${nextId()}.${upstream}; Path=/`] } : {};
