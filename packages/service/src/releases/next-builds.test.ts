import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { isNextOutput } from '../files/next-output.ts';
import { Changes } from '../machine/changes.ts';
import { findSharedNextOutput, unshareNextOutput } from './next-builds.ts';
import { listFiles } from './release-record.ts';

/** A service whose releases share `path`, which has these files. */
function makeSite(path: string, files: readonly string[], names: readonly string[]) {
  const state = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-next-')));
  onTestFinished(() => rmSync(state, { recursive: true }));
  for (const file of files.map((one) => join(state, 'shared', one))) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, 'shared');
  }
  const releases = names.map((name) => join(state, 'releases', name));
  for (const release of releases) {
    mkdirSync(dirname(join(release, path)), { recursive: true });
    symlinkSync(join(state, 'shared', path), join(release, path));
  }
  return { state, folder: join(state, 'app'), releases, current: releases[0] ?? '' };
}

test.each([
  ['.next', true],
  ['.next/cache', true],
  ['.next/cache/images', true],
  ['.next/server/route-cache', true],
  ['.next/server/app/uploads', true],
  ['.next/standalone', true],
  ['apps/web/.next/static', true],
  ['.next/standalone/apps/web/.next/cache', true],
  ['.next/standalone/uploads', false],
  ['.next/standalone/public/uploads', false],
  ['.next/static/uploads', false],
  ['.next/cache/app.db', false],
  ['.next/db.json', false],
  ['dist/uploads', false],
  ['dist/cache', false],
  ['cache', false],
])('knows whether Next.js makes %s', (path, expected) => {
  expect(isNextOutput('/nowhere', path)).toBe(expected);
});

test('knows a build with another name by its files', () => {
  const { state } = makeSite('x', ['build/BUILD_ID', 'build/routes-manifest.json'], []);
  const paths = ['build', 'build/cache', 'build/uploads'];
  expect(paths.filter((path) => isNextOutput(join(state, 'shared'), path))).toEqual(['build', 'build/cache']);
});

test('gives the only release its build back with its revalidated pages, and keeps the data in it shared', () => {
  const own = ['.next/BUILD_ID', '.next/server/app/uploads/page.js', '.next/server/route-cache/index.html'];
  const data = ['.next/standalone/app.db', '.next/standalone/app.db-wal', '.next/standalone/uploads/a.png'];
  const places = makeSite('.next', [...own, ...data], ['0-installed']);
  const found = findSharedNextOutput(places, [{ path: '.next' }]).get('.next') ?? [];
  expect(found).toEqual(['.next/standalone/app.db', '.next/standalone/uploads']);
  const changes = new Changes();
  unshareNextOutput(places, '.next', found, changes);
  changes.commit();
  expect(listFiles(places.current).toSorted()).toEqual(own);
  expect(listFiles(join(places.state, 'shared')).toSorted()).toEqual([...own, ...data]);
});

test('gives no release a page that another may have rendered, and restores the symlinks on an undo', () => {
  const page = '.next/server/route-cache/index.html';
  for (const [path, left] of [
    ['.next/server/route-cache', []],
    ['.next/server', ['.next/server/app.js']],
  ] as const) {
    const places = makeSite(path, [page, '.next/server/app.js'], ['b', 'a']);
    const changes = new Changes();
    unshareNextOutput(places, path, [], changes);
    for (const release of places.releases)
      expect(listFiles(release).filter((file) => !file.includes('removed-by-limpet'))).toEqual(left);
    expect(changes.undo()).toEqual([]);
    expect(listFiles(places.current)).toEqual([path]);
    expect(readFileSync(join(places.current, page), 'utf8')).toBe('shared');
  }
});
