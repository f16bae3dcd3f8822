import {
  chmodSync,
  chownSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findUntrusted } from './trusted-path.ts';

const uid = process.getuid?.();

function makeFolder(): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-trust-')));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test("trusts root's files, also a missing one in root's folder, but no free name in /tmp", () => {
  expect([findUntrusted('/etc/passwd'), findUntrusted('/etc/limpet-missing/a')]).toEqual([null, null]);
  expect(findUntrusted(join('/tmp', 'limpet-missing'))).toEqual({ path: realpathSync('/tmp'), uid: 0 });
});

test('names the first place on the way that another user can change', () => {
  const folder = makeFolder();
  // Only root can make files of root's.
  if (uid !== 0) return expect(findUntrusted(join(folder, 'a'))?.uid).toBe(uid);
  const at = (path: string): string => join(folder, path);
  for (const [name, mode] of Object.entries({ own: 0o755, open: 0o777, group: 0o775, other: 0o755, sticky: 0o1777 })) {
    mkdirSync(at(name));
    chmodSync(at(name), mode);
    writeFileSync(at(`${name}/limpet.config.json`), '{}', { mode: 0o644 });
  }
  chownSync(at('group'), 0, 4_242);
  chownSync(at('other'), 4_242, 0);
  symlinkSync('../own', at('other/back'));
  symlinkSync('other/back', at('through'));
  symlinkSync('own/../own', at('safe'));
  symlinkSync('loop', at('loop'));
  const first = (path: string) => findUntrusted(at(`${path}/limpet.config.json`))?.path.slice(folder.length + 1);
  expect(['own', 'safe', 'sticky'].map(first)).toEqual([undefined, undefined, undefined]);
  expect(['open', 'group', 'other', 'through', 'loop'].map(first)).toEqual(['open', 'group', 'other', 'other', 'loop']);
  linkSync(at('sticky/limpet.config.json'), at('second'));
  expect(first('sticky')).toBe('sticky');
});
