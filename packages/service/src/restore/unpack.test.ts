import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { SnapshotManifest } from '../backup/manifest.ts';
import { applyStaged, planOwners } from './unpack.ts';

/** An unpacked snapshot of a service in /shop, after the site's `script`. The folder `outside` stands for root's files. */
function unpackWith(script: string) {
  const top = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const prepare =
    'mkdir -p outside files/shop/data staged/databases staged/frozen; echo root >outside/0; echo copy >staged/databases/0';
  execFileSync('sh', ['-ec', `${prepare}; ${script}`], { cwd: top });
  const { uid, gid } = userInfo();
  const manifest = { state: '/shop', databases: [{ path: '/shop/data/0', uid, gid, mode: 0o600 }] };
  return {
    apply: () => applyStaged(manifest, join(top, 'staged'), join(top, 'files')),
    read: (path: string) =>
      readdirSync(join(top, path)).map((name) => `${name}: ${readFileSync(join(top, path, name))}`),
  };
}

test("puts a database's copy where no old journal is", () => {
  const { apply, read } = unpackWith('for end in "" -wal -shm -journal; do echo old >files/shop/data/0$end; done');
  apply();
  expect(read('files/shop/data')).toEqual(['0: copy\n']);
});

test.each([
  ["the database's folder", 'rmdir files/shop/data; ln -s $PWD/outside files/shop/data'],
  ["a frozen folder in the place of the database's", 'ln -s $PWD/outside staged/frozen/data'],
  ['the copy', 'ln -sf $PWD/outside/0 staged/databases/0'],
  ['the folder of copies', 'rm -r staged/databases; ln -s $PWD/outside staged/databases'],
])('refuses a symlink as %s', (_, script) => {
  const { apply, read } = unpackWith(script);
  expect(apply).toThrow(/symlink|no copy/);
  expect(read('outside')).toEqual(['0: root\n']);
});

test.each([
  ['the database', 'ln -s $PWD/outside/0 files/shop/data/0'],
  ['the target of frozen files', 'ln -s $PWD/outside files/shop/a; mkdir staged/frozen/a; touch staged/frozen/a/0'],
  ['the frozen files', 'rmdir staged/frozen; ln -s $PWD/outside staged/frozen'],
  ['the dumps', 'ln -s $PWD/outside staged/dumps'],
  ['the target of dumps', 'ln -s $PWD/outside files/shop/restored-dumps; mkdir staged/dumps; touch staged/dumps/0'],
])('does not follow a symlink as %s', (_, script) => {
  const { apply, read } = unpackWith(script);
  apply();
  expect([read('outside'), read('files/shop/data')]).toEqual([['0: root\n'], ['0: copy\n']]);
});

test("maps owners by name, and gives no unknown site's files to root", () => {
  const old: Pick<SnapshotManifest, 'users' | 'groups'> = {
    users: { root: 0, shop: 998, wiki: 997, blog: 996, ann: 1_000, bob: 1_001 },
    groups: { shop: 998, blog: 996 },
  };
  const { uidOf, gidOf, strangers } = planOwners(
    old,
    'bob',
    { root: 0, shop: 997, wiki: 998, eve: 1_000 },
    { shop: 990 },
  );
  expect([0, 998, 997, 996, 1_000, 1_001, 4_711].map(uidOf)).toEqual([0, 997, 998, 65_534, 0, 65_534, 65_534]);
  expect([998, 996].map(gidOf)).toEqual([990, 0]);
  expect([...strangers]).toEqual(['blog', 'ann', 'bob', '#4711']);
});
