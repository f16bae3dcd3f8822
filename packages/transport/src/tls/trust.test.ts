import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { rootCertificates } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { trustOf } from './trust.ts';

const file = (name: string): string => fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));

test("trusts what Node trusts, and the pool's own file too", () => {
  const usual = { rejectUnauthorized: true, minVersion: 'TLSv1.2', ciphers: expect.stringContaining('!kRSA') };
  expect(trustOf({ caFile: null, isVerified: true })).toEqual(usual);
  // Node reads NODE_EXTRA_CA_CERTS only at its start.
  const script = `const { trustOf } = await import('@limpet/transport');
    console.log(JSON.stringify(trustOf({ caFile: process.argv[1], isVerified: true }).ca.map(String)))`;
  const env = { NODE_EXTRA_CA_CERTS: file('two.cert.pem') };
  const printed = execFileSync(process.execPath, ['-e', script, file('one.cert.pem')], { env, encoding: 'utf8' });
  const ca: string[] = JSON.parse(printed);
  const printOf = (pem: string | Buffer): string => new X509Certificate(pem).fingerprint256;
  const added = ['two', 'one'].map((name) => readFileSync(file(`${name}.cert.pem`)));
  expect(ca.slice(-2).map(printOf)).toEqual(added.map(printOf));
  expect(ca.length).toBeGreaterThanOrEqual(rootCertificates.length + 2);
});

test('refuses a missing file or one without a certificate by name', () => {
  const key = file('one.key.pem');
  expect(() => trustOf({ caFile: key, isVerified: true })).toThrow(
    `the TLS file ${key} cannot be used: it has no PEM certificate`,
  );
  const missing = file('nobody.pem');
  expect(() => trustOf({ caFile: missing, isVerified: true })).toThrow('it does not exist');
});
