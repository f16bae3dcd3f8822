import { rootCertificates } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { trustOf } from './trust.ts';

const file = (name: string): string => fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));

test('trust: without a file: what Node trusts; with one: that too', () => {
  expect(trustOf({ caFile: null, isVerified: true })).toEqual({ rejectUnauthorized: true, minVersion: 'TLSv1.2' });
  const { ca } = trustOf({ caFile: file('one.cert.pem'), isVerified: true });
  expect(ca?.length).toBe(rootCertificates.length + 1);
});

test('trust: a file without a certificate, or none: refused by its name', () => {
  const key = file('one.key.pem');
  expect(() => trustOf({ caFile: key, isVerified: true })).toThrow(`the TLS file ${key} is refused: it has no cert`);
  const missing = file('nobody.pem');
  expect(() => trustOf({ caFile: missing, isVerified: true })).toThrow('it does not exist');
});
