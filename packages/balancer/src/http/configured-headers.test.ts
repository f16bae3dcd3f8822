import { invitesSharedCaches } from '@limpet/core';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ResponseHeaders } from './configured-headers.ts';
import { HeaderLines } from './header-lines.ts';
import type { RequestHead } from './request-head.ts';

type Fields = Readonly<Record<string, string>>;

const linesOf = (fields: Fields): HeaderLines => HeaderLines.ofList(Object.entries(fields).flat());
const requestOf = (fields: Fields = {}) =>
  ({
    client: '192.0.2.1 https',
    lines: linesOf(fields),
    cookie: fields.Cookie,
    sessionHeader: fields['X-Session'],
  }) as RequestHead;
const ofNode = (configured: Fields, response: Fields, request?: Fields): HeaderLines =>
  new ResponseHeaders(configured).ofNode(200, linesOf(response), requestOf(request));

describe('a configured Cache-Control', () => {
  const cached = 'public, max-age=60';

  test.each<[string, Fields, Fields, string]>([
    [cached, { 'Cache-Control': 'no-cache' }, {}, cached],
    [cached, { 'Cache-Control': 'private, no-cache' }, {}, 'private, no-cache'],
    [cached, { 'Cache-Control': 'No-Store' }, {}, 'No-Store'],
    [cached, { 'Set-Cookie': 'a=1' }, {}, 'private, max-age=60'],
    [cached, {}, { Cookie: 'a=1' }, 'private, max-age=60'],
    [cached, { 'Cache-Control': 'no-cache' }, { Authorization: 'Bearer 1' }, 'private, no-cache'],
    [cached, { 'Cache-Control': 'public, max-age=1' }, { Cookie: 'a=1' }, cached],
    [cached, { 'Cache-Control': 'public, max-age=0' }, { Cookie: 'a=1' }, 'private, max-age=60'],
    [cached, { 'Cache-Control': 'max-age=1' }, { Authorization: 'Bearer 1' }, 'private, max-age=60'],
    [cached, {}, { 'X-Session': 'id' }, 'private, max-age=60'],
    ['max-age=0', { 'Cache-Control': 'private, max-age=9' }, {}, 'private, no-cache'],
    ['', { 'Cache-Control': 'max-age=1' }, {}, ''],
    ['', { 'Cache-Control': 'private' }, {}, 'private'],
    ['no-cache', { 'Cache-Control': 'private, max-age=9' }, {}, 'private, no-cache'],
    ['no-store', { 'Cache-Control': 'private, max-age=9' }, {}, 'no-store'],
  ])('of "%s" makes of %j, asked with %j, "%s"', (value, response, request, expected) => {
    expect(ofNode({ 'cache-control': value }, response, request).all('cache-control').join()).toBe(expected);
  });

  test("applies to an upstream's response whatever cookies the request has", () => {
    const headers = new ResponseHeaders({ 'Cache-Control': cached });
    expect(headers.ofUpstream(200, linesOf({}), requestOf({ Cookie: 'a=1' })).list).toEqual(['Cache-Control', cached]);
  });

  test("keeps an upstream's response to a request with Authorization private", () => {
    const lines = new ResponseHeaders({ 'Cache-Control': cached }).ofUpstream(
      200,
      linesOf({}),
      requestOf({ Authorization: 'Bearer 1' }),
    );
    expect(lines.list).toEqual(['Cache-Control', 'private, max-age=60']);
  });
});

test('a configured header that forbids caching reaches a private response', () => {
  const lines = ofNode({ Expires: '0', 'X-Accel-Expires': '0' }, { 'Set-Cookie': 'a=1', 'X-Accel-Expires': '600' });
  expect(lines.list).toEqual(['Set-Cookie', 'a=1', 'Expires', '0', 'X-Accel-Expires', '0']);
});

test('no configured header lets a shared cache store a private response', async () => {
  const names = [
    'Cache-Control',
    'cache_control',
    'CDN-Cache-Control',
    'Surrogate-Control',
    'X-Accel-Expires',
    'Expires',
  ];
  const values = [
    '',
    'public',
    's-maxage=9',
    'max-age=9',
    '9',
    'no-cache',
    'no-store',
    'Fri, 01 Jan 2100 00:00:00 GMT',
  ];
  const configured = fc.dictionary(fc.constantFrom(...names), fc.constantFrom(...values));
  const response = fc.constantFrom<Fields>(
    { 'Cache-Control': 'private' },
    { 'Cache-Control': 'no-store' },
    { 'Cache-Control': 'private, max-age=9', 'Surrogate-Control': 'no-store' },
    { 'Set-Cookie': 'a=1' },
  );
  await fc.assert(
    fc.property(configured, response, (edits, fields) => {
      const headers = new ResponseHeaders(edits);
      for (const lines of [
        headers.ofNode(200, linesOf(fields), requestOf()),
        headers.ofUpstream(200, linesOf(fields), requestOf()),
        HeaderLines.ofList(headers.ofOwn(200, linesOf(fields).list, true)),
      ]) {
        const header = (name: string): string => lines.all(name).join();
        expect(invitesSharedCaches({ headerNames: lines.names, header }, 0)).toBe(false);
        if ('Cache-Control' in fields) expect(header('cache-control')).toMatch(/private|no-store/);
      }
    }),
  );
});

describe('a configured policy', () => {
  const policy = 'Content-Security-Policy';

  test("replaces the app's, but not a sandbox", () => {
    const own = { [policy]: "default-src 'self'" };
    expect(ofNode(own, { [policy]: 'img-src *' }).list).toEqual([policy, "default-src 'self'"]);
    expect(ofNode(own, { [policy]: 'img-src *; sandbox' }).all(policy.toLowerCase())).toHaveLength(2);
    expect(ofNode({ [policy]: '' }, { [policy]: 'sandbox' }).list).toEqual([policy, 'sandbox']);
  });

  test("changes neither the policy nor the type of Limpet's own response", () => {
    const file = [policy, "script-src 'none'", 'Content-Type', 'image/png', 'X-Content-Type-Options', 'nosniff'];
    const headers = new ResponseHeaders({ [policy]: '', 'Content-Type': 'text/html', 'X-Content-Type-Options': '' });
    expect(headers.ofOwn(200, file, true)).toEqual(file);
  });
});

test('a configured Vary replaces all but the one that keeps users apart', () => {
  expect(ofNode({ Vary: 'Origin' }, { Vary: 'Accept' }).all('vary')).toEqual(['Origin']);
  expect(ofNode({ Vary: 'Origin' }, { Vary: 'Accept, Cookie' }).all('vary')).toEqual(['Accept, Cookie', 'Origin']);
});

test.each([
  ['Cache-Control', 'public, max-age=31536000, immutable', false],
  ['Cache-Control', 'private, max-age=60', false],
  ['Cache-Control', 'max-age=0, s-maxage=60', false],
  ['Cache-Control', 'public', false],
  ['CDN-Cache-Control', 'max-age=60', false],
  ['Expires', 'Fri, 01 Jan 2100 00:00:00 GMT', false],
  ['Cache-Control', 'no-store', true],
  ['Cache-Control', 'public, max-age=0, must-revalidate', true],
  ['Cache-Control', 'private', true],
  ['X-Frame-Options', 'DENY', true],
])('a configured %s: %s reaches an error: %s', (name, value, isSent) => {
  const headers = new ResponseHeaders({ [name]: value });
  for (const status of [304, 400, 404, 503]) {
    const wanted = isSent || status < 400 ? [name, value] : [];
    expect(headers.ofNode(status, linesOf({}), requestOf()).list).toEqual(wanted);
    expect(headers.ofUpstream(status, linesOf({}), requestOf()).list).toEqual(wanted);
    expect(headers.ofOwn(status, [], true)).toEqual(wanted);
  }
});
