import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Config } from '@limpet/config';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { findFileErrors } from './find-file-errors.ts';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));

const reasons = (options: Pick<Config, 'runDir' | 'secretFile' | 'tls'>) =>
  findFileErrors({ ...options, pools: [] }).map(({ message }) => message);

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-files-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

test('finds no problem in valid or absent files, and creates none', () => {
  const one = { cert: fixture('one.cert.pem'), key: fixture('one.key.pem') };
  const runDir = join(folder, 'run');
  expect(reasons({ runDir, secretFile: null, tls: [one] })).toEqual([]);
  expect(reasons({ runDir, secretFile: null, tls: [] })).toEqual([]);
  expect(existsSync(runDir)).toBe(false);
});

test('names each invalid file with its reason', () => {
  const none = join(folder, 'none');
  const tls = [
    { cert: none, key: fixture('one.key.pem') },
    { cert: fixture('one.cert.pem'), key: fixture('two.key.pem') },
  ];
  expect(reasons({ runDir: folder, secretFile: none, tls })).toEqual([
    `the secret file ${none} cannot be used: it does not exist`,
    `the TLS file ${none} cannot be used: it does not exist`,
    expect.stringMatching(/^the TLS file .*two\.key\.pem cannot be used: it is not a PEM key for the certificate/),
  ]);
});

test('refuses the keys of an earlier start if others can read them', () => {
  writeFileSync(join(folder, 'keys'), 'a'.repeat(20), { mode: 0o644 });
  expect(reasons({ runDir: folder, secretFile: null, tls: [] })).toEqual([
    expect.stringMatching(/other users can read it; run: chmod 600/),
  ]);
});
