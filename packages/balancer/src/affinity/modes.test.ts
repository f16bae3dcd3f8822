import type { Stickiness } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { type App, Browser, hours, minutes, Site, seconds } from './site.test-suite.ts';

/** The stickiness modes of other load balancers. Each quotation from their documentation precedes the check for it. */

const insert = (options: Partial<Extract<Stickiness, { kind: 'insert' }>>): Stickiness => ({
  kind: 'insert',
  cookie: 'limpet',
  lifeMs: null,
  isSliding: false,
  sameSite: 'lax',
  ...options,
});

let sessions = 0;

/** Sets a session cookie only for a user who has none. */
const withCookie =
  (name: string): App =>
  (_, cookie) =>
    cookie.includes(`${name}=`) ? {} : { setCookies: [`${name}=${sessions++}; Path=/; HttpOnly`] };

const serving = ['n1', 'n2', 'n3'];

/** The upstreams that new clients reach. Sends enough clients to reach them all. */
const spread = (site: Site): readonly string[] => {
  const seen = Array.from({ length: 40 }, (_, client) => site.visit(new Browser(`203.0.113.${client}`)) ?? 'nowhere');
  return [...new Set(seen)].sort();
};

describe('AWS', () => {
  test('never refreshes a duration-based cookie, like the Classic Load Balancer', () => {
    const site = new Site([insert({ lifeMs: 60 * seconds })]);
    const browser = new Browser();
    const first = site.send(browser);
    // "A cookie is inserted into the response for binding subsequent requests from the same user to that instance."
    expect(first.respond()).toEqual([expect.stringMatching(/^limpet=[\w-]{36}; Max-Age=60; Path=\/;/)]);
    // "does not refresh the expiry time of the cookie"
    site.nowMs += 59 * seconds;
    const last = site.send(browser);
    expect([last.to, last.respond()]).toEqual([first.to, []]);
    // "After a cookie expires, the session is no longer sticky."
    site.nowMs += seconds;
    const next = site.send(browser);
    expect(next.choice).toMatchObject({ by: 'load', broken: null });
    expect(next.respond()).toHaveLength(1);
    // "If an instance fails […] the request is routed to the new instance as if there is no cookie"
    site.set(next.to ?? '', { health: 'down' });
    const moved = site.send(browser);
    expect(serving.filter((name) => name !== next.to)).toContain(moved.to);
    expect(moved.respond()).toHaveLength(1);
  });

  test("pins for as long as the app's cookie lasts, like the Classic Load Balancer", () => {
    const site = new Site([{ kind: 'learn', cookie: 'SID', header: null, idleMs: 24 * hours }], {
      app: withCookie('SID'),
    });
    const browser = new Browser();
    // "associate the session with the instance that handled the initial request"
    const home = site.visit(browser) ?? '';
    for (let visit = 0; visit < 10; visit++) expect(site.visit(browser)).toBe(home);
    // "treats the session as now “stuck” to the new healthy instance […] even if the failed instance comes back"
    site.set(home, { health: 'down' });
    const refuge = site.visit(browser);
    expect(serving.filter((name) => name !== home)).toContain(refuge);
    site.set(home, { health: 'up' });
    expect(site.visit(browser)).toBe(refuge);
    // "If the application cookie is explicitly removed or expires, the session stops being sticky"
    browser.forget();
    site.nowMs += seconds;
    expect(site.send(browser).choice).toMatchObject({ by: 'load' });
  });

  test('renews a duration-based cookie with every response, like the Application Load Balancer', () => {
    const site = new Site([insert({ lifeMs: 60 * seconds, isSliding: true })]);
    const browser = new Browser();
    const home = site.visit(browser);
    // "resets the expiry of the cookies it generates after every request"
    for (let visit = 0; visit < 10; visit++) {
      site.nowMs += 50 * seconds;
      const sent = site.send(browser);
      expect(sent.to).toBe(home);
      expect(sent.respond()).toEqual([expect.stringContaining('; Max-Age=60;')]);
    }
    // "If a cookie expires, the session is no longer sticky"
    site.nowMs += 60 * seconds;
    expect(site.send(browser).choice).toMatchObject({ by: 'load' });
    // "cannot be decoded, or if it refers to a target that was deregistered or is unhealthy, […] selects a new target and updates the cookie"
    browser.storeCookie('limpet=nonsense; Path=/', site.nowMs);
    const sent = site.send(browser);
    expect(sent.respond()).toHaveLength(1);
    site.remove(sent.to ?? '');
    const moved = site.send(browser);
    expect(moved.choice.broken).toMatchObject({ from: sent.to, why: 'gone' });
    expect(moved.respond()).toHaveLength(1);
  });

  test("pins only users who have the app's cookie, like the Application Load Balancer", () => {
    const site = new Site([{ kind: 'learn', cookie: 'APP', header: null, idleMs: 60 * seconds }], {
      app: withCookie('APP'),
    });
    const browser = new Browser();
    const home = site.visit(browser) ?? '';
    // "In subsequent responses, […] the duration of stickiness configured on the load balancer are reset."
    for (let visit = 0; visit < 5; visit++) {
      site.nowMs += 50 * seconds;
      expect(site.visit(browser)).toBe(home);
    }
    // "continues routing requests to the new healthy target even if the failed target comes back"
    site.set(home, { health: 'down' });
    const refuge = site.visit(browser);
    site.set(home, { health: 'up' });
    expect(site.visit(browser)).toBe(refuge);
    expect(refuge).not.toBe(home);
  });
});

test('pins an address for three hours after its last use, like sessionAffinity ClientIP in Kubernetes', () => {
  const site = new Site([{ kind: 'ip', idleMs: 10_800 * seconds, bits4: 32, bits6: 128 }]);
  // "connections from a particular client are passed to the same Pod each time"
  const home = site.visit(new Browser('192.0.2.7'));
  for (let visit = 0; visit < 10; visit++) {
    site.nowMs += 2 * hours;
    expect(site.visit(new Browser('192.0.2.7', { 'user-agent': `${visit}` }))).toBe(home);
  }
  // "maximum session sticky time […] 10800, which works out to be 3 hours"
  site.nowMs += 3 * hours;
  expect(site.send(new Browser('192.0.2.7')).choice).toMatchObject({ by: 'load' });
  expect(spread(site)).toEqual(serving);
});

describe('nginx', () => {
  test('hashes three octets or a whole IPv6 address, like ip_hash', () => {
    const ipHash: Stickiness = { kind: 'ip', idleMs: null, bits4: 24, bits6: 128 };
    const site = new Site([ipHash], { failback: true });
    // "The first three octets of the client IPv4 address, or the entire IPv6 address, are used as a hashing key."
    const home = site.visit(new Browser('192.0.2.1')) ?? '';
    expect(site.visit(new Browser('192.0.2.254'))).toBe(home);
    const neighbours = Array.from({ length: 30 }, (_, last) => site.visit(new Browser(`2001:db8::${last}`)));
    expect(new Set(neighbours).size).toBe(3);
    // "always be passed to the same server except when this server is unavailable"
    site.nowMs += 1000 * hours;
    expect(new Site([ipHash]).visit(new Browser('192.0.2.1'))).toBe(home);
    site.set(home, { health: 'down' });
    // "Most probably, it will always be the same server as well."
    const refuge = site.visit(new Browser('192.0.2.1'));
    expect(refuge).not.toBe(home);
    expect(site.visit(new Browser('192.0.2.2'))).toBe(refuge);
    site.set(home, { health: 'up' });
    expect(site.visit(new Browser('192.0.2.1'))).toBe(home);
  });

  test('follows the cookie, and chooses anew if its server is unavailable, like sticky cookie', () => {
    const site = new Site([insert({ cookie: 'srv_id', lifeMs: hours })]);
    const browser = new Browser();
    const home = site.visit(browser) ?? '';
    // "Further requests with this cookie will be passed to the designated server."
    expect(site.visit(browser)).toBe(home);
    // "If the designated server cannot process a request, the new server is selected"
    const sent = site.send(browser, '/', { dead: [home] });
    expect(sent.to).not.toBe(home);
    expect(sent.respond()).toEqual([expect.stringMatching(/^srv_id=.*; Max-Age=3600;/)]);
    expect(site.visit(browser)).toBe(sent.to);
  });

  test('reads the route from the cookie, else from the URI, like sticky route', () => {
    const site = new Site([{ kind: 'route', cookie: 'JSESSIONID', parameter: 'jsessionid', separator: '.' }]);
    // "the route is taken from the “JSESSIONID” cookie if present in a request. Otherwise, the route from the URI is used."
    const browser = new Browser();
    expect(site.visit(browser, '/shop;jsessionid=1F.n2?page=3')).toBe('n2');
    browser.storeCookie('JSESSIONID=1F.n3', site.nowMs);
    expect(site.visit(browser, '/shop;jsessionid=1F.n2?page=3')).toBe('n3');
  });

  test('learns the ids that a server sets and forgets unused ones, like sticky learn', () => {
    const site = new Site([{ kind: 'learn', cookie: 'EXAMPLECOOKIE', header: null, idleMs: 10 * minutes }], {
      app: withCookie('EXAMPLECOOKIE'),
    });
    const browser = new Browser();
    const home = site.visit(browser);
    // "Further requests with this cookie will be passed to the same server."
    site.nowMs += 9 * minutes;
    expect(site.visit(browser)).toBe(home);
    // "The sessions that are not accessed during the time […] get removed from the zone."
    site.nowMs += 10 * minutes;
    expect(site.send(browser).choice).toMatchObject({ by: 'load' });
  });
});

describe('HAProxy', () => {
  test('sets no cookie for a client that has one or in a cacheable page, like cookie insert indirect nocache', () => {
    let cacheControl = 'public, max-age=60';
    const site = new Site([insert({})], { app: () => ({ header: () => cacheControl }) });
    const browser = new Browser();
    // "if all persistence cookies are added on a cacheable home page […] all customers […] will all share the same persistence cookie"
    expect(site.send(browser).respond()).toEqual([]);
    cacheControl = 'private';
    expect(site.send(browser).respond()).toHaveLength(1);
    // "no cookie will be emitted to a client which already has a valid one for the server which has processed the request"
    expect(site.send(browser).respond()).toEqual([]);
  });

  test('ignores an expired cookie that the browser still sends, like maxidle and maxlife', () => {
    for (const isSliding of [true, false]) {
      const site = new Site([insert({ lifeMs: 30 * minutes, isSliding })]);
      const browser = new Browser();
      const [line = ''] = site.send(browser).respond();
      // "if the date is older than the delay indicated by the parameter (in seconds), it will be ignored"
      browser.storeCookie(line.replace('Max-Age=1800', 'Max-Age=999999'), site.nowMs);
      site.nowMs += 30 * minutes;
      expect(site.send(browser).choice).toMatchObject({ by: 'load' });
    }
  });

  test('moves the users of a dead server and leaves those of a draining one, like option redispatch', () => {
    const site = new Site([insert({})]);
    const browser = new Browser();
    const home = site.visit(browser) ?? '';
    site.set(home, { weight: 0 });
    expect(site.visit(browser)).toBe(home);
    expect(spread(site)).toEqual(serving.filter((name) => name !== home));
    // "allow the proxy to break cookie […] based persistence and redistribute them to a working server"
    expect(site.visit(browser, '/', { dead: [home] })).not.toBe(home);
  });
});

describe('Envoy', () => {
  test('follows the cookie while the cluster has its host, also a draining one, like a stateful session', () => {
    const site = new Site([insert({ cookie: 'global-session-cookie' })]);
    const browser = new Browser();
    // "When responding, the address of the selected upstream host will be stored in the cookie"
    const home = site.visit(browser) ?? '';
    // "when a host is marked as degraded but it is desirable to continue routing requests for existing sessions to that host"
    site.set(home, { mode: 'drain' });
    expect(site.visit(browser)).toBe(home);
    // "If there is no valid cookie, the load balancer will choose a new upstream host."
    site.remove(home);
    expect(serving.filter((name) => name !== home)).toContain(site.visit(browser));
  });

  test('sends equal headers to one host and moves few when a host is missing, like ring hash', () => {
    const site = new Site([{ kind: 'hash', of: 'header', name: 'X-Tenant' }], { failback: true });
    const tenants = Array.from({ length: 60 }, (_, tenant) => new Browser('192.0.2.1', { 'x-tenant': `${tenant}` }));
    const homes = tenants.map((tenant) => site.visit(tenant));
    expect(new Set(homes).size).toBe(3);
    // "the upstream host may change when the host set changes"
    site.set('n2', { health: 'down' });
    tenants.forEach((tenant, at) => {
      const now = site.visit(tenant);
      if (homes[at] === 'n2') expect(['n1', 'n3']).toContain(now);
      else expect(now).toBe(homes[at]);
    });
  });
});

test('replaces the cookie when its server is unhealthy, like sticky.cookie in Traefik', () => {
  const site = new Site([insert({ cookie: '_1d52e' })]);
  const browser = new Browser();
  // "a Set-Cookie header is set on the initial response to let the client know which server handles the first response"
  const first = site.send(browser);
  expect(first.respond()).toHaveLength(1);
  // "the request will be forwarded to a new server (and the cookie will keep track of the new server)"
  site.set(first.to ?? '', { health: 'down' });
  const second = site.send(browser);
  expect(second.respond()).toHaveLength(1);
  site.set(first.to ?? '', { health: 'up' });
  expect(site.visit(browser)).toBe(second.to);
});

test('follows the route in a session id to a disabled member but not to a stopped one, like mod_jk', () => {
  const site = new Site([{ kind: 'route', cookie: 'JSESSIONID', parameter: 'jsessionid', separator: '.' }]);
  const browser = new Browser();
  browser.storeCookie('JSESSIONID=8A2F.n2', site.nowMs);
  // "it finds the name of the Tomcat instance and sends the request via the correct member worker"
  expect(site.visit(browser)).toBe('n2');
  // "disabled will not create new sessions on it, but still allow sticky requests"
  site.set('n2', { mode: 'drain' });
  expect(site.visit(browser)).toBe('n2');
  expect(spread(site)).toEqual(['n1', 'n3']);
  // "stopped will no longer send any requests to the member"
  site.set('n2', { mode: 'off' });
  expect(['n1', 'n3']).toContain(site.visit(browser));
});
