import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { isLikelyId } from './detected-ids.ts';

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
])('detected ids: %s: nearly all of them are', (_, draw) => {
  const found = Array.from({ length: times }, draw).filter((value) => isLikelyId('any', value));
  expect(found.length).toBeGreaterThan(0.97 * times);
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
  ['_csrf', 'Yr3kz0aDZ4xq0nS1bH8cVh2m'],
  ['limpet-version', 'AWa3Yr3kz0aDZ4xq0nS1bH8cVh2m9pE7kQ1a'],
])('detected ids: %s=%s: none', (name, value) => {
  expect(isLikelyId(name, value)).toBe(false);
});
