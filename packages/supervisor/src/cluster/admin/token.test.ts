import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { loadToken, signedUrl } from './token.ts';

const folder = mkdtempSync(join(tmpdir(), 'limpet-token-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const refused = (why: string) =>
  expect.objectContaining({ code: 'LIMPET_SECRET_FILE', message: expect.stringContaining(why) });

test('creates the token once, and puts it in the address for the terminal', () => {
  const path = join(folder, 'admin-token');
  expect(signedUrl(folder, 'http://127.0.0.1:9090')).toBe('http://127.0.0.1:9090');
  const token = loadToken(path);
  expect(token).toMatch(/^[\w-]{43}$/);
  expect([loadToken(path), readFileSync(path, 'utf8')]).toEqual([token, `${token}\n`]);
  expect(signedUrl(folder, 'http://127.0.0.1:9090')).toBe(`http://127.0.0.1:9090/#token=${token}`);
});

test('refuses a token file that others can read, is empty or cannot be created, and says what to do', () => {
  const open = join(folder, 'open');
  loadToken(open);
  chmodSync(open, 0o644);
  expect(() => loadToken(open)).toThrow(refused('chmod 600'));
  const empty = join(folder, 'empty');
  writeFileSync(empty, '\n', { mode: 0o600 });
  expect(() => loadToken(empty)).toThrow(refused('delete it'));
  mkdirSync(join(folder, 'sub'));
  expect(() => loadToken(join(folder, 'sub', 'missing', 'token'))).toThrow(refused('it cannot be created'));
});
