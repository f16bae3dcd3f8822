import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Certificates, stampOf } from './certificates.ts';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));
const pair = (name: string) => ({ cert: fixture(`${name}.cert.pem`), key: fixture(`${name}.key.pem`) });

test('has no certificate for an unknown name or an address', () => {
  const certificates = new Certificates([pair('one'), pair('two')]);
  expect(certificates.pairFor('two.example')).toBeDefined();
  expect(certificates.pairFor('a.two.example')).not.toBe(certificates.pairFor('one.example'));
  for (const name of [
    'three.example',
    'a.b.two.example',
    '127.0.0.1',
    'fe80::1%1',
    'one.example\0',
    'ö.example',
    '',
    '__proto__',
  ])
    expect(certificates.pairFor(name), name).toBeUndefined();
});

test.each([
  [
    { cert: fixture('one.cert.pem'), key: fixture('two.key.pem') },
    /two\.key\.pem cannot be used: it is not a PEM key for/,
  ],
  [
    { cert: fixture('one.key.pem'), key: fixture('one.key.pem') },
    /one\.key\.pem cannot be used: it is not a certificate/,
  ],
  [{ cert: fixture('none.pem'), key: fixture('one.key.pem') }, /none\.pem cannot be used: it does not exist/],
  [{ cert: fixture(''), key: fixture('one.key.pem') }, /tls\/ cannot be used: it cannot be read/],
])('refuses an unusable file with its name and the reason', (files, message) => {
  expect(() => new Certificates([files])).toThrow(message);
});

test('refuses a key with a passphrase, a misordered chain and a binary certificate by name', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  const [chain, locked] = [join(folder, 'chain.pem'), join(folder, 'locked.pem')];
  const read = (name: string) => readFileSync(fixture(name), 'utf8');
  writeFileSync(chain, read('two.cert.pem') + read('one.cert.pem'));
  expect(() => new Certificates([{ cert: chain, key: fixture('one.key.pem') }])).toThrow(
    /chain\.pem cannot be used: its certificates are in the wrong order/,
  );
  expect(() => new Certificates([{ cert: chain, key: fixture('two.key.pem') }])).not.toThrow();
  writeFileSync(chain, new X509Certificate(read('one.cert.pem')).raw);
  expect(() => new Certificates([{ cert: chain, key: fixture('one.key.pem') }])).toThrow(
    /it is not a certificate in PEM format/,
  );
  for (const type of ['pkcs8', 'sec1'] as const) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(locked, privateKey.export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'x' }));
    const files = { cert: fixture('one.cert.pem'), key: locked };
    expect(() => new Certificates([files]), type).toThrow(/locked\.pem cannot be used: it has a passphrase/);
  }
  rmSync(folder, { recursive: true });
});

test('notices a file that is rewritten, replaced or removed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  const files = { cert: join(folder, 'cert'), key: join(folder, 'key') };
  const seen = new Set([stampOf([files])]);
  copyFileSync(fixture('one.cert.pem'), files.cert);
  seen.add(stampOf([files]));
  utimesSync(files.cert, 1, 1);
  seen.add(stampOf([files]));
  rmSync(files.cert);
  copyFileSync(fixture('one.key.pem'), files.key);
  seen.add(stampOf([files]));
  // A file that `stat` fails on must not crash a balancer.
  symlinkSync(files.cert, files.cert);
  expect(stampOf([files])).toBe(stampOf([{ ...files, cert: join(files.key, 'x') }]));
  rmSync(files.cert);
  expect(seen.size).toBe(4);
  expect(stampOf([files])).toBe(stampOf([files]));
  rmSync(folder, { recursive: true });
});
