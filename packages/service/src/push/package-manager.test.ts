import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { describe, expect, test } from 'vitest';
import { foldersUpTo } from '../releases/app-dir.ts';
import { describeMissingManager, describeOtherVersion, findProject, type LockFile } from './package-manager.ts';

function lockFileOf(manifest: object, files: Readonly<Record<string, string>>): LockFile {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'limpet-'));
  for (const [name, text] of Object.entries({ ...files, 'package.json': JSON.stringify(manifest) }))
    writeFileSync(join(folder.path, name), text);
  return findProject([folder.path]).lockFile ?? expect.unreachable();
}

describe('the lock file of a project', () => {
  const files = { 'package-lock.json': '', 'yarn.lock': '', 'bun.lock': '' };

  test.each([
    [{}, 'package-lock.json', 'and not yarn.lock or bun.lock. To choose another, set packageManager'],
    [{ packageManager: 'yarn@1.22.22+sha512.ab' }, 'yarn.lock', 'because package.json names yarn'],
    [{ devEngines: { packageManager: [{ name: 'bun' }] } }, 'bun.lock', 'because package.json names bun'],
    [{ packageManager: 'pnpm@12.0.0' }, 'package-lock.json', 'has no lock file of pnpm'],
    [{ packageManager: 7, devEngines: null }, 'package-lock.json', 'To choose another'],
  ])('with %j is %s', (manifest, name, choice) => {
    expect(lockFileOf(manifest, files)).toMatchObject({ name, choice: expect.stringContaining(choice) });
  });

  test('needs no explanation if it is the only one', () => {
    expect(lockFileOf({}, { 'bun.lockb': '' })).toMatchObject({ manager: 'bun', choice: undefined });
  });
});

describe('the project of an app in a subfolder', () => {
  const [plain, built] = [JSON.stringify({ dependencies: { a: '1' } }), JSON.stringify({ scripts: { build: 'b' } })];
  const workspace = { 'package.json': built, 'pnpm-lock.yaml': '' };

  test.each([
    [{ ...workspace, 'apps/api/package.json': built }, '', 'apps/api'],
    [{ ...workspace, 'apps/api/package.json': plain }, '', ''],
    [{ ...workspace, 'apps/api/package.json': plain, 'apps/api/yarn.lock': '' }, 'apps/api', undefined],
    [{ 'package.json': built, 'apps/api/main.py': '' }, undefined, undefined],
  ])('with %j is installed in "%s" and built in "%s"', (files, installed, builtIn) => {
    using top = mkdtempDisposableSync(join(tmpdir(), 'limpet-'));
    mkdirSync(join(top.path, 'apps/api'), { recursive: true });
    for (const [name, text] of Object.entries(files)) writeFileSync(join(top.path, name), text);
    const { lockFile, script, lacksLockFile } = findProject(foldersUpTo(top.path, 'apps/api'));
    const places = [lockFile, script].map((one) => one && relative(top.path, one.folder));
    expect([...places, lacksLockFile]).toEqual([installed, builtIn, false]);
  });
});

describe('the advice for a package manager', () => {
  test.each([
    ['yarn@4.19.0', 'yarn.lock', '', '@yarnpkg/cli-dist@4.19'],
    ['yarn@1.22.22', 'yarn.lock', '', 'yarn@1.22.22'],
    [undefined, 'yarn.lock', '# yarn lockfile v1\n', 'yarn@1'],
    [undefined, 'yarn.lock', '__metadata:\r\n  version: 6\r\n', '@yarnpkg/cli-dist@3'],
    [undefined, 'yarn.lock', '__metadata:\n  version: 10\n', '@yarnpkg/cli-dist@4'],
    [undefined, 'pnpm-lock.yaml', "lockfileVersion: '6.0'\n", 'pnpm@8'],
    [undefined, 'pnpm-lock.yaml', "lockfileVersion: '9.0'\n", 'pnpm'],
    ['pnpm@10.4.1; reboot', 'pnpm-lock.yaml', '', 'pnpm@10.4.1'],
    ['bun@https://example.test/bun.tgz', 'bun.lock', '', 'bun'],
  ])('with %s and %s of %j is to install %s', (packageManager, name, text, wanted) => {
    expect(describeMissingManager(lockFileOf({ packageManager }, { [name]: text })).split('-g ')[1]).toBe(wanted);
  });

  test('blames the version only if the server has another', () => {
    const lockFile = lockFileOf({ packageManager: 'yarn@4.1.0' }, { 'yarn.lock': '' });
    expect(describeOtherVersion(lockFile, '4.1.1')).toBeNull();
    for (const present of ['1.22.22', '4.19.0', undefined])
      expect(describeOtherVersion(lockFile, present)).toMatch(/npm install -g --force @yarnpkg\/cli-dist@4\.1$/);
  });
});
