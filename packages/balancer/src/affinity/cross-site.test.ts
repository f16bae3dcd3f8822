import { randomUUID } from 'node:crypto';
import type { Stickiness } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { mayOmitCookie } from './cross-site.ts';
import { nodeStickiness } from './node-pool.ts';
import { type App, Browser, headersOf, hours, keys, Site, seconds, type VisitOptions } from './site.test-suite.ts';
import { VersionPins } from './version-pins.ts';

const insert = { kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
const crossSite = { 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'document' };
const inFrame = { 'sec-fetch-site': 'cross-site', 'sec-fetch-dest': 'iframe' };
const requestOf = (method: string, headers: { readonly [name: string]: string }) => ({
  method,
  target: '/',
  address: '192.0.2.1',
  isSecure: false,
  ...headersOf({ host: 'www.shop.co.uk:8080', ...headers }),
});

test.each([
  ['POST', crossSite, true, true],
  ['GET', crossSite, false, true],
  ['GET', inFrame, true, true],
  ['POST', { 'sec-fetch-site': 'same-site', origin: 'https://other.example' }, false, false],
  ['POST', { origin: 'https://pay.co.uk' }, true, true],
  ['POST', { origin: 'null' }, true, true],
  ['POST', { origin: 'http://app.shop.co.uk' }, false, false],
  ['POST', { origin: 'http://[::1]:3000', 'x-forwarded-host': '[::1]:8080' }, false, false],
  ['POST', { origin: 'http://10.0.0.1', 'x-forwarded-host': '192.168.0.1' }, true, true],
  ['GET', { referer: 'https://mail.example/inbox' }, false, true],
  ['POST', {}, false, false],
])('a %s with %j may lack a Lax cookie: %s, a Strict one: %s', (method, headers, lax, strict) => {
  const request = requestOf(method, headers);
  expect([mayOmitCookie(request, 'lax'), mayOmitCookie(request, 'strict')]).toEqual([lax, strict]);
});

/** Sets the cookie that the path names. A value that began with `e30` would be taken for JSON in base64. */
const app: App = (_upstream, _cookie, { target }) =>
  target === '/' ? {} : { setCookies: [`${target.slice(1).replace(/;|$/, `=0${randomUUID()}$&`)}; Path=/`] };
const fromProvider: VisitOptions = { method: 'POST', headers: { ...crossSite, cookie: '' } };
const newUsers = (): readonly Browser[] => Array.from({ length: 20 }, (_, user) => new Browser(`192.0.2.${user}`));

const methods: readonly (readonly [string, readonly Stickiness[], number])[] = [
  ['nodes', nodeStickiness, 1],
  ['nodes behind two balancers', nodeStickiness, 2],
  ['insert', [insert], 1],
  ['learn and insert', [{ kind: 'learn', cookie: 'connect.sid', header: null, idleMs: hours }, insert], 1],
];

describe.each(methods)('a POST from another site, with %s', (_, stickiness, balancers) => {
  function signIn(cookie = 'connect.sid') {
    const site = new Site(stickiness, { app, balancers });
    const users = newUsers();
    const visit = (target: string, options?: VisitOptions) => {
      site.nowMs += 10 * seconds;
      return users.map((user) => site.visit(user, target, options));
    };
    visit('/');
    return { visit, homes: visit(`/${cookie}`) };
  }

  test.each(['/', '/order', '/XSRF-TOKEN', '/sidebar_state'])(
    'leaves users at their upstream if it goes to %s',
    (target) => {
      const { visit, homes } = signIn();
      expect(visit(target, fromProvider)).not.toEqual(homes);
      expect(visit('/')).toEqual(homes);
    },
  );

  test.each(['connect.sid', 'shop'])(
    'takes users to the upstream that has replaced their session cookie %s',
    (name) => {
      const { visit, homes } = signIn(name);
      const newHomes = visit(`/${name}`, fromProvider);
      expect(newHomes).not.toEqual(homes);
      expect(visit('/')).toEqual(newHomes);
    },
  );
});

test('a link from another site does not replace a Strict cookie', () => {
  const site = new Site([{ ...insert, sameSite: 'strict' }]);
  expect(site.send(new Browser(), '/', { headers: crossSite }).respond()).toEqual([]);
  expect(new Site([insert]).send(new Browser(), '/', { headers: crossSite }).respond()).toHaveLength(1);
});

test('a version that is drawn for a POST from another site may replace an earlier one', () => {
  const plan = { header: null, cookie: null, main: 'v1', shares: { v2: 50 }, versionSlots: { v1: 0, v2: 1 } };
  const versions = new VersionPins(plan, keys.rankKey, keys.macKeys);
  const greet = (method: string) => versions.assign(requestOf(method, crossSite), { nowMs: 0, draws: [0, 0, 0] }, 0);
  expect([greet('POST').mayReplace, greet('GET').mayReplace]).toEqual([true, undefined]);
});

describe('the scope of the inserted cookie', () => {
  const overTls = (): Browser => Object.assign(new Browser(), { isSecure: true });
  const scopeOf = (lines: readonly string[]) => lines.map((line) => line.slice(line.search(/Partitioned|SameSite/)));
  const partitioned = '/sid; Secure; SameSite=None; Partitioned';

  test.each([
    [partitioned, 'Partitioned; SameSite=None'],
    ['/sid; secure; samesite=none', 'SameSite=None'],
  ])('follows the cookie of %s, also when its user moves later', (target, scope) => {
    const site = new Site([insert], { app });
    const user = overTls();
    expect(scopeOf(site.send(user).respond())).toEqual(['SameSite=Lax']);
    const signIn = site.send(user, target);
    expect(scopeOf(signIn.respond())).toEqual([scope]);
    expect(site.send(user, target).respond()).toEqual([]);
    expect(scopeOf(site.send(user, '/', { dead: [signIn.to ?? ''] }).respond())).toEqual([scope]);
  });

  test('is partitioned in a frame of another site', () => {
    const site = new Site([insert]);
    expect(scopeOf(site.send(overTls(), '/', { headers: inFrame }).respond())).toEqual(['Partitioned; SameSite=None']);
  });

  test('stays as configured if that is strict, and over plain HTTP', () => {
    const strict = new Site([{ ...insert, sameSite: 'strict' }], { app });
    expect(scopeOf(strict.send(overTls(), partitioned).respond())).toEqual(['SameSite=Strict']);
    expect(scopeOf(new Site([insert], { app }).send(new Browser(), partitioned).respond())).toEqual(['SameSite=Lax']);
  });

  test('is not partitioned with sameSite=none if the app shares its cookie between sites', () => {
    const site = new Site([{ ...insert, sameSite: 'none' }], { app });
    expect(scopeOf(site.send(overTls(), '/sid; Secure; SameSite=None').respond())).toEqual(['SameSite=None']);
  });

  test('does not matter when a browser sends two: the newer one decides', () => {
    const site = new Site([insert], { app, failback: true });
    const pairOf = ([line = '']: readonly string[]) => line.split(';')[0];
    const first = site.send(overTls());
    const older = pairOf(first.respond());
    site.nowMs += seconds;
    const second = site.send(overTls(), partitioned, { dead: [first.to ?? ''] });
    const cookie = `${older}; ${pairOf(second.respond())}`;
    const both = site.send(overTls(), '/', { headers: { cookie } });
    expect([both.to, both.respond()]).toEqual([second.to, []]);
  });
});
