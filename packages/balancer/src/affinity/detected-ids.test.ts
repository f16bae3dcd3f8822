import { createHash, randomBytes, randomUUID } from 'node:crypto';
import type { Stickiness } from '@limpet/core';
import { idsInHeaders, isLikelyId } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { nodeStickiness } from './node-pool.ts';
import { type App, Browser, headersOf, hours, Site } from './site.test-suite.ts';

const times = 300;

test.each([
  ['UUIDs', () => randomUUID()],
  ['express-session', () => `s%3A${randomBytes(24).toString('base64url')}.${randomBytes(32).toString('base64url')}`],
  [
    '@fastify/session',
    () => `${randomBytes(24).toString('base64url')}.${encodeURIComponent(randomBytes(32).toString('base64'))}`,
  ],
  ['hexadecimal digests', () => createHash('md5').update(randomBytes(8)).digest('hex')],
  ['engine.io', () => randomBytes(15).toString('base64url')],
])('detects nearly all ids of %s', (_, draw) => {
  const found = Array.from({ length: times }, draw).filter((value) => isLikelyId('any', value));
  expect(found.length).toBeGreaterThan(0.97 * times);
});

test('detects a random UUID that has long runs of digits', () => {
  expect(isLikelyId('koa.sid', '066356a5-bb21-4296-9827-9800550631ea')).toBe(true);
});

test.each([
  ['theme', 'dark'],
  ['locale', 'en-US-u-ca-gregory-nu-latn'],
  ['consent', 'accepted-all-cookies-v2'],
  ['seen', '2026-12-23T08:15:30.000Z'],
  ['user', '1234567890123456789012'],
  ['session', 'eyJ2aWV3cyI6MSwidXNlciI6IkFubmEifQ=='],
  ['koa.sess.sig', 'Yr3kz0aDZ4xq0nS1bH8cVh2m9pE'],
  ['auth', 'Fe26.2*1*a4c9b3d5*Xv8kQ2mN4pL7*Zr3tY6'],
  ['authjs.callback-url', 'http%3A%2F%2Flocalhost%3A3000'],
  ['returnTo', '%2Fshop%2Fcart%3Fstep%3D2'],
  ['_csrf', 'Yr3kz0aDZ4xq0nS1bH8cVh2m'],
  ['limpet-version', 'AWa3Yr3kz0aDZ4xq0nS1bH8cVh2m9pE7kQ1a'],
])('detects no id in %s=%s', (name, value) => {
  expect(isLikelyId(name, value)).toBe(false);
});

test('finds ids in headers that are named after sessions or tokens, and in no others', () => {
  const ids = [
    'authorization',
    'x-token',
    'x-auth-token',
    'session',
    'sessionid',
    'x-sid',
    'x-transmission-session-id',
  ];
  const others = ['x-session-expires', 'x-csrf-token', 'x-request-id', 'limpet-session', 'connection', 'etag'];
  const headers = headersOf(Object.fromEntries([...ids, ...others].map((name) => [name, randomUUID()])));
  expect(idsInHeaders(headers).map(({ name }) => name)).toEqual(ids);
});

const ids = Array.from({ length: 20 }, () => randomUUID());
const withoutCookies = (): Browser => new Browser('192.0.2.1', {});
const learn = (cookie: string | null, header: string | null): readonly Stickiness[] => [
  { kind: 'learn', cookie, header, idleMs: hours },
];

test.each([
  ['a redirect', nodeStickiness, (id: string) => headersOf({ location: `/cart?page=1&PHPSESSID=${id}#top` })],
  ['a header', nodeStickiness, (id: string) => headersOf({ 'x-session-id': id })],
  ['a cookie, with learn', learn('PHPSESSID', null), (id: string) => ({ setCookies: [`PHPSESSID=${id}`] })],
])('follows an id in the query that came in %s', (_, stickiness, issue) => {
  const app: App = (_upstream, _cookie, { target }) => (target.includes('?') ? {} : issue(target.slice(1)));
  const site = new Site(stickiness, { app });
  const homes = ids.map((id) => site.visit(withoutCookies(), `/${id}`));
  expect(new Set(homes).size).toBe(3);
  expect(ids.map((id) => site.visit(withoutCookies(), `/cart?PHPSESSID=${id}`))).toEqual(homes);
});

describe.each([
  ['learn', learn(null, 'x-session-id')],
  ['detection', nodeStickiness],
])('with %s, a request that reaches another balancer before its id', (_, stickiness) => {
  test.each([true, false])('does not change the upstream of later ones (the app repeats ids: %s)', (repeats) => {
    const app: App = (_upstream, _cookie, request) => {
      const id = request.header('x-session-id');
      return id === undefined || repeats ? headersOf({ 'x-session-id': id ?? request.target.slice(1) }) : {};
    };
    const site = new Site(stickiness, { app, balancers: 2 });
    site.addBalancer();
    site.holdsPins = true;
    const call = (by: number) =>
      ids.map((id) => site.visit(withoutCookies(), '/', { by, headers: { 'x-session-id': id } }));
    const homes = ids.map((id) => site.visit(withoutCookies(), `/${id}`));
    site.nowMs += 1;
    const running = ids.map((id) => site.send(withoutCookies(), '/', { by: 1, headers: { 'x-session-id': id } }));
    expect(call(1)).not.toEqual(homes);
    site.spread();
    for (const request of running) request.respond();
    site.spread();
    expect([call(0), call(1)]).toEqual([homes, homes]);
  });
});
