import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { findData } from './find-data.ts';
import { firstRelease, madeFileOf, recordMade } from './release-record.ts';
import { GitRepository } from './repository.ts';

const site = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-push-')));
afterAll(() => rmSync(site, { recursive: true }));

type Files = Readonly<Record<string, string>>;

function write(folder: string, files: Files, time?: number): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
    if (time !== undefined) utimesSync(join(folder, path), time, time);
  }
}

const code: Files = {
  'app.js': 'code',
  'db/1.sql': 'create',
  'data/db.json': '{}',
  'public/img/logo.png': 'logo',
  'files/.keep': '',
};
const fresh = join(site, 'work');
write(fresh, code);
execFileSync('sh', ['-c', 'git init -q && git add -A && git -c user.name=a -c user.email=a@localhost commit -qm a'], {
  cwd: fresh,
});
const repository = new GitRepository(join(fresh, '.git'));
const commit = repository.run('rev-parse', 'HEAD') ?? '';

/** `made` is what the release had when it was ready, and `written` what the app has written since. */
function compare(written: Files, { made = code, name = `20200101-000000-${commit}`, hasRecord = true } = {}) {
  const old = join(site, 'releases', name);
  for (const path of [old, madeFileOf(old)]) rmSync(path, { recursive: true, force: true });
  write(old, { ...made, 'node_modules/a/package.json': '' }, 1_000);
  if (hasRecord) {
    recordMade(old);
    utimesSync(madeFileOf(old), 2_000, 2_000);
  }
  write(old, written);
  return findData(old, fresh, commit, repository);
}

const filled = (paths: string): Files => Object.fromEntries(paths.split(' ').map((path) => [path, 'written']));
const sqlite = 'SQLite format 3\0'.padEnd(512, '\0');

describe.each([true, false])('the search for data, with a record: %s', (hasRecord) => {
  test.each([
    ['orders.db orders.db-wal orders.db-shm', 'orders.db'],
    ['db/app.sqlite', 'db/app.sqlite'],
    ['data/db.json', 'data/db.json'],
    ['files/a files/b/c', 'files'],
    ['public/avatars/1/a.png', 'public/avatars'],
    ['public/img/1 public/img/2 public/img/3 public/img/4', 'public/img'],
    ['dist/uploads/a.js', 'dist/uploads'],
    ['dist/db.json', 'dist/db.json'],
    ['tmp/uploads/a', 'tmp'],
    ['tmp/store/a', 'tmp'],
    ['level/000003.log', 'level'],
    ['notes', 'notes'],
  ])('takes %s for data, and names %s', (paths, named) => {
    expect(compare(filled(paths), { hasRecord }).data).toEqual([named]);
  });

  test('knows a database by its content, also among build output', () => {
    expect(compare({ 'dist/store': sqlite }, { hasRecord }).data).toEqual(['dist/store']);
  });

  test('lets logs, caches and build output go', () => {
    const written = filled(
      'error.log app.log.1 logs/a .cache/a.db .next/server/a.html dist/a.js tmp/a app.pid node_modules/a/b',
    );
    expect(compare(written, { hasRecord })).toEqual({
      data: [],
      derived: ['.cache', '.next', 'app.log.1', 'app.pid', 'dist/a.js', 'error.log', 'logs', 'tmp'],
      unpushed: [],
    });
  });

  test('finds nothing in an empty file, or in a tracked one that was written with the same content', () => {
    expect(compare({ 'orders.db': '', 'app.js': 'code' }, { hasRecord })).toEqual({
      data: [],
      derived: [],
      unpushed: [],
    });
  });

  test("tells the data of the app's folder from its old code at the first push", () => {
    const made = { ...code, ...filled('app.js old.js db/1.sql storage/a.pdf data/db.json') };
    expect(compare({}, { made, name: firstRelease, hasRecord })).toEqual({
      data: ['data/db.json', 'storage'],
      derived: [],
      unpushed: ['old.js'],
    });
  });
});

test('lets a file go that the build has made and the app has changed, unless it is a store', () => {
  const built = 'public/sitemap.xml seed.db state.json';
  const made = { ...code, ...Object.fromEntries(built.split(' ').map((path) => [path, 'built'])) };
  expect(compare(filled(built), { made })).toEqual({
    data: ['seed.db', 'state.json'],
    derived: ['public/sitemap.xml'],
    unpushed: [],
  });
});
