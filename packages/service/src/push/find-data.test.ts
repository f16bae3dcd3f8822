import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { findOwnFiles, isInside } from '../files/app-files.ts';
import { besideRelease, firstRelease, recordMade } from '../releases/release-record.ts';
import { findData } from './find-data.ts';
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

/** `made` is what the release had when it was ready, and `written` and `links` what the app has added since. */
function compare(
  written: Files,
  { made = code, name = `20200101-000000-${commit}`, hasRecord = true, links = {} as Files } = {},
) {
  const old = join(site, 'releases', name);
  for (const path of [old, besideRelease('made', old)]) rmSync(path, { recursive: true, force: true });
  write(old, { ...made, 'node_modules/a/package.json': '' }, 1_000);
  if (hasRecord) {
    recordMade(old);
    utimesSync(besideRelease('made', old), 2_000, 2_000);
  }
  write(old, written);
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(old, path));
  const next = { folder: fresh, pushed: new Set(Object.keys(code)), replaced: old };
  const { data, others } = findData(old, next, repository, () => false);
  return { data: data.places, others: others.names };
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
    ['.cache/orders.db', '.cache'],
    ['app-cache/db.json', 'app-cache'],
    ['logs/audit.sqlite3', 'logs'],
    ['cache/store/CURRENT', 'cache'],
    ['.next/uploads/a', '.next/uploads'],
    ['.next/orders.db', '.next/orders.db'],
    ['cache/user-uploads/a', 'cache'],
    ['tmp/scan.pdf', 'tmp'],
    ['dist/photo.JPG', 'dist/photo.JPG'],
    ['node_modules/a/orders.db', 'node_modules/a/orders.db'],
    ['node_modules/.data/uploads/a', 'node_modules/.data'],
    ['wiki/.git/HEAD', 'wiki'],
  ])('takes %s for data, and names %s', (paths, named) => {
    expect(compare(filled(paths), { hasRecord }).data).toEqual([named]);
  });

  test('knows a database by its content, also among build output', () => {
    expect(compare({ 'dist/store': sqlite }, { hasRecord }).data).toEqual(['dist/store']);
  });

  test('knows an upload without an ending by its content', () => {
    expect(compare({ 'tmp/5d41402a': '%PDF-1.7' }, { hasRecord }).data).toEqual(['tmp']);
  });

  test('only names logs, caches, build output and empty files, wherever they are', () => {
    const paths =
      '.cache/a .git/index .next/cache/images/a.webp .next/server/a.html app.log.1 app.pid dist/a.js error.log logs/a node_modules/a/b tmp/a';
    const others = [...paths.split(' '), 'orders.db'].sort();
    expect(compare({ ...filled(paths), 'orders.db': '' }, { hasRecord })).toEqual({ data: [], others });
  });

  test('names the folder of many files', () => {
    const paths = Array.from({ length: 9 }, (_, at) => `logs/${at}`).join(' ');
    expect(compare(filled(paths), { hasRecord }).others).toEqual(['logs (9 files)']);
  });

  test('finds nothing in a tracked file that was written with the same content', () => {
    expect(compare({ 'app.js': 'code' }, { hasRecord })).toEqual({ data: [], others: [] });
  });

  test("tells the data of the app's folder from its old code at the first push", () => {
    const made = { ...code, ...filled('app.js old.js db/1.sql storage/a.pdf data/db.json logs/a .cache/a.db') };
    expect(compare({}, { made, name: firstRelease, hasRecord })).toEqual({
      data: ['.cache', 'data/db.json', 'storage'],
      others: ['logs/a', 'old.js'],
    });
  });

  test('passes over no written file in silence, whatever its path', async () => {
    const folders = 'cache .next node_modules dist tmp logs uploads data .git public coverage x'.split(' ');
    const names = ['a', 'a.db', 'a.log', 'a.js', '.keep', 'README.md', 'a.png', 'a.json', 'a\nb'];
    const paths = fc.tuple(fc.array(fc.constantFrom(...folders), { maxLength: 3 }), fc.constantFrom(...names));
    const property = fc.property(paths, fc.constantFrom('', 'written'), ([above, name], text) => {
      const path = join(...above, name);
      fc.pre(path !== 'node_modules/a');
      const { data, others } = compare({ [path]: text }, { hasRecord });
      const isData = text !== '' && above[0] !== '.git' && (name === 'a.db' || above.includes('uploads'));
      expect(isData ? data : [...data, ...others]).toEqual([expect.toSatisfy((one) => isInside(path, one))]);
    });
    await fc.assert(property, { seed: Number(process.env.LIMPET_FUZZ_SEED ?? 1), numRuns: 100 });
  });
});

test('lets a file go that the build has made and the app has changed, unless it looks like data', () => {
  const built = 'public/sitemap.xml seed.db state.json';
  const made = { ...code, ...Object.fromEntries(built.split(' ').map((path) => [path, 'built'])) };
  expect(compare(filled(built), { made })).toEqual({ data: ['seed.db', 'state.json'], others: ['public/sitemap.xml'] });
});

test.each([
  ['db.json', 'db.json'],
  ['state/users.nedb', 'state/users.nedb'],
  ['level/CURRENT level/000003.log', 'level'],
  ['public/avatars/1.png', 'public/avatars'],
  ['user-uploads/a', 'user-uploads'],
])('stops a push for %s, which an install would have shared as %s', (paths, shared) => {
  const { data } = compare(filled(paths));
  expect(data).toEqual([expect.toSatisfy((one) => isInside(shared, one))]);
  const release = join(site, 'releases', `20200101-000000-${commit}`);
  expect(findOwnFiles(release, Object.keys(code)).data).toEqual([shared, 'files'].sort());
});

test("advises no folder that has a build's files", () => {
  const made = { ...code, 'generated/client.js': 'built' };
  expect(compare(filled('generated/orders.db'), { made }).data).toEqual(['generated/orders.db']);
});

test('takes a new link to a folder outside the release for data, and only names other links', () => {
  write(site, { 'disk/a.jpg': 'photo' });
  const links = { photos: join(site, 'disk'), inner: 'app.js', broken: 'nowhere' };
  expect(compare({}, { links })).toEqual({ data: ['photos'], others: ['broken', 'inner'] });
});

describe('a build of Next.js', () => {
  const buildIn = (folder: string): Files =>
    Object.fromEntries(
      [
        'BUILD_ID',
        'routes-manifest.json',
        'cache/turbopack/v16/CURRENT',
        'cache/turbopack/v16/00000001.sst',
        'server/app/uploads/page.js',
        'server/route-cache/k/$/avatars/1.html',
        'static/media/logo.png',
      ].map((path) => [join(folder, path), 'built']),
    );

  test.each(['.next', 'apps/web/.next', '.build'])('has no data in %s, whether copied or written', (folder) => {
    const copied = compare({}, { made: { ...code, ...buildIn(folder) }, name: firstRelease });
    expect(JSON.stringify([copied, compare(buildIn(folder)).data])).not.toContain(folder);
    expect(findOwnFiles(join(site, 'releases', firstRelease), []).data.join()).not.toContain(folder);
  });

  test.each(['.next/standalone/uploads/a.png', '.next/server/app/uploads/a.png', '.next/cache/app.db'])(
    "stops a push for the app's own %s",
    (path) => {
      expect(compare({ ...buildIn('.next'), [path]: 'data' }).data).toHaveLength(1);
    },
  );
});
