import type { Stickiness } from '@limpet/core';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { formatPinCookie, parsePinCookie, pinCookieCharacters, pinCookieKey, tagOf } from './pin-cookie.ts';
import { Browser, hours, keys, Site } from './site.test-suite.ts';

const [key, oldKey] = keys.macKeys.map(pinCookieKey);
if (key === undefined || oldKey === undefined) throw new Error('two keys are needed');

const word = fc.integer({ min: 0, max: 0xffffffff });
const cookies = fc.record({
  upstream: word,
  address: word,
  issuedMs: word.map((seconds) => seconds * 1000),
  nonce: fc.tuple(word, fc.nat(0xffff)),
  scope: fc.constantFrom(undefined, 'shared' as const, 'partitioned' as const),
});

describe('pin cookie', () => {
  test('reads any upstream, time and nonce as they were written', async () => {
    await fc.assert(
      fc.property(cookies, (cookie) => {
        const text = formatPinCookie(cookie, key);
        expect(text).toMatch(/^[\w-]{36}$/);
        expect(parsePinCookie(text, [key])).toEqual({ ...cookie, isOldKey: false });
        expect(parsePinCookie(text, [oldKey, key])).toEqual({ ...cookie, isOldKey: true });
        expect(parsePinCookie(text, [oldKey])).toBeNull();
      }),
    );
  });

  test('rejects a cookie with one character changed', async () => {
    await fc.assert(
      fc.property(cookies, fc.nat(pinCookieCharacters - 1), fc.constantFrom(...'AQgw09-_'), (cookie, at, character) => {
        const text = formatPinCookie(cookie, key);
        const changed = text.slice(0, at) + character + text.slice(at + 1);
        if (changed !== text) expect(parsePinCookie(changed, [key])).toBeNull();
      }),
    );
  });

  test('rejects any other text without throwing', async () => {
    await fc.assert(
      fc.property(fc.string({ maxLength: 80, unit: 'binary-ascii' }), (text) => parsePinCookie(text, [key]) === null),
    );
  });

  test('does not reveal which upstream a cookie names, even if nonce and time repeat', () => {
    const [a, b] = ['n1', 'n2'].map((name) => tagOf(name));
    if (a === undefined || b === undefined) throw new Error('no tags');
    const hidden = (upstream: number) =>
      Buffer.from(formatPinCookie({ upstream, address: 3, issuedMs: 0, nonce: [1, 2] }, key), 'base64url').readUInt32LE(
        19,
      );
    // With a shared mask, the XOR of the encrypted fields would equal the XOR of the tags, which are public.
    expect(hidden(a) ^ hidden(b)).not.toBe(a ^ b);
  });
});

const insert = { kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
const lineOf = (method: Stickiness, isSecure: boolean): string | undefined => {
  const browser = new Browser();
  browser.isSecure = isSecure;
  return new Site([method])
    .send(browser)
    .respond()[0]
    ?.replace(/=[\w-]{36}/, '=…');
};

test('gives the inserted cookie every flag that its connection allows', () => {
  expect(lineOf(insert, false)).toBe('limpet=…; Path=/; HttpOnly; SameSite=Lax');
  expect(lineOf(insert, true)).toBe('__Host-limpet=…; Path=/; HttpOnly; Secure; SameSite=Lax');
  expect(lineOf({ ...insert, lifeMs: hours, sameSite: 'strict' }, true)).toBe(
    '__Host-limpet=…; Max-Age=3600; Path=/; HttpOnly; Secure; SameSite=Strict',
  );
  expect(lineOf({ ...insert, sameSite: 'none' }, true)).toBe(
    '__Host-limpet=…; Path=/; HttpOnly; Secure; Partitioned; SameSite=None',
  );
  expect(lineOf({ ...insert, sameSite: 'none' }, false)).toBe('limpet=…; Path=/; HttpOnly');
});

test('keeps a user who changes to https, and ignores a plain cookie planted later', () => {
  const site = new Site([insert]);
  const browser = new Browser();
  const home = site.visit(browser) ?? '';
  browser.isSecure = true;
  const first = site.send(browser);
  expect(first.choice).toMatchObject({ name: home, by: 'insert' });
  expect(first.respond()).toEqual([expect.stringMatching(/^__Host-limpet=/)]);
  const [planted = ''] = site.send(new Browser('192.0.2.9'), '/', { dead: [home] }).respond();
  browser.storeCookie(planted, site.nowMs);
  const second = site.send(browser);
  expect([second.to, second.respond()]).toEqual([home, []]);
});

test('uses one cookie for https and http with secure=off', () => {
  const site = new Site([{ ...insert, isPlain: true }]);
  const browser = new Browser();
  browser.isSecure = true;
  const first = site.send(browser);
  expect(first.respond()).toEqual([expect.stringMatching(/^limpet=[^;]+; Path=\/; HttpOnly; SameSite=Lax$/)]);
  expect(site.send(browser).respond()).toEqual([]);
  browser.isSecure = false;
  expect(site.send(browser).choice).toMatchObject({ name: first.to, by: 'insert' });
});

describe('an affinity cookie with a domain', () => {
  const withDomain = { ...insert, domain: 'example.org' };

  test.each([
    ['http', /^limpet=[^;]+; Domain=example\.org; Path=\/; HttpOnly; SameSite=Lax$/],
    ['https', /^__Secure-limpet=[^;]+; Domain=example\.org; Path=\/; HttpOnly; Secure; SameSite=Lax$/],
  ])('is set once over %s, under a name that browsers accept with a domain', (protocol, line) => {
    const site = new Site([withDomain]);
    const browser = Object.assign(new Browser(), { isSecure: protocol === 'https' });
    const first = site.send(browser);
    expect(first.respond()).toEqual([expect.stringMatching(line)]);
    const second = site.send(browser);
    expect([second.choice, second.respond()]).toMatchObject([{ name: first.to, by: 'insert' }, []]);
  });

  test.each(['http', 'https'])('replaces the cookie for one host over %s, and keeps its user', (protocol) => {
    const browser = Object.assign(new Browser(), { isSecure: protocol === 'https' });
    const home = new Site([insert]).visit(browser);
    const signIn = new Site([withDomain], { app: () => ({ setCookies: ['sid=1'] }) }).send(browser);
    expect(signIn.choice).toMatchObject({ name: home, by: 'insert' });
    expect(signIn.respond()).toEqual([expect.stringContaining('Domain=example.org')]);
  });
});

test('keeps users when the signing key changes, and reissues their cookies', () => {
  const [old, next] = keys.macKeys;
  if (old === undefined || next === undefined) throw new Error('two keys are needed');
  const site = new Site([insert]);
  const browsers = Array.from({ length: 10 }, (_, user) => new Browser(`192.0.2.${user}`));
  const homes = browsers.map((browser) => site.visit(browser));
  for (const macKeys of [[next, old], [next]]) {
    site.macKeys = macKeys;
    site.addBalancer();
    site.killBalancer();
    expect(browsers.map((browser) => site.visit(browser))).toEqual(homes);
  }
});

test('gives each pool of a host its own cookie', () => {
  const browser = new Browser();
  const [shop, blog] = [new Site([insert], { name: 'shop' }), new Site([insert], { name: 'blog' })];
  const homes = [shop.visit(browser), blog.visit(browser)];
  for (let visit = 0; visit < 5; visit++) expect([shop.visit(browser), blog.visit(browser)]).toEqual(homes);
  expect(browser.cookies(shop.nowMs)).toMatch(/^limpet-shop=[\w-]{36}; limpet-blog=[\w-]{36}$/);
  browser.storeCookie(browser.cookies(shop.nowMs).replace(/^limpet-shop=([\w-]{36}).*/, 'limpet-blog=$1'), shop.nowMs);
  expect(blog.send(browser).choice).toMatchObject({ broken: { why: 'gone' } });
});
