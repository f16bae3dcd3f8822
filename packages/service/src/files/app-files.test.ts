import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Changes } from '../machine/changes.ts';
import { SharedFiles } from '../releases/shared-files.ts';
import { overlaps } from '../systemd/ports.ts';
import { findOwnFiles, hasProgram, ignoresContent } from './app-files.ts';

function folderWith(files: Readonly<Record<string, string>>): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-files-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return root;
}

const emptyFiles = (paths: string): Record<string, string> =>
  Object.fromEntries(paths.split(' ').map((path) => [path, '']));

describe("the search for an app's own files", () => {
  test('finds secrets, uploads and databases, also a database without an ending', () => {
    const files = emptyFiles('.env .env.local .env.example public/Uploads/a.js prisma/dev.db storage/a.json');
    const root = folderWith({ ...files, orders: 'SQLite format 3\0'.padEnd(512, '\0') });
    expect(findOwnFiles(root, [])).toEqual({
      data: ['orders', 'prisma/dev.db', 'public/Uploads', 'storage'],
      envFiles: ['.env', '.env.local'],
    });
  });

  test('leaves out folders with code or with files of the repository, but not the databases in them', () => {
    const root = folderWith(
      emptyFiles('src/uploads/route.ts db/index.js db/app.sqlite data/cities.json logs/.gitkeep node_modules/a/b.db'),
    );
    expect(findOwnFiles(root, ['data/cities.json', 'logs/.gitkeep']).data).toEqual(['db/app.sqlite', 'logs']);
  });

  test('leaves out what has only the name of data, if git may track it, or if it is private or has code', () => {
    const named = 'config/database.yml public/avatars/default.png';
    const root = folderWith(emptyFiles(`${named} file-upload/index.js database.json`));
    chmodSync(join(root, 'database.json'), 0o600);
    expect(findOwnFiles(root, named.split(' ')).data).toEqual([]);
    expect(findOwnFiles(root, [], () => false).data).toEqual([]);
  });

  test('leaves out what a build has put into an ignored folder under a name like that of uploads', () => {
    const built = '_site/img/avatars/a.png _site/photo-upload/index.html';
    const root = folderWith(emptyFiles(`${built} public/avatars/1.png server/files/uploads/a`));
    writeFileSync(join(root, '.gitignore'), '_site\npublic/avatars\nserver/files\n');
    const isIgnored = (path: string): boolean => ignoresContent(root, path);
    expect(findOwnFiles(root, [], isIgnored, isIgnored).data).toEqual(['public/avatars', 'server/files/uploads']);
  });
});

describe('the move to the shared place', () => {
  const files = {
    'app/data/old': 'old',
    'app/data/a.db': 'stale',
    'app/data/a.db-wal': 'stale journal',
    'state/releases/1/data/old': 'old',
    'state/releases/1/data/new': 'new',
    'state/releases/1/data/a.db': 'in use',
  };
  function gather() {
    const [root, changes] = [folderWith(files), new Changes()];
    const current = join(root, 'state/releases/1');
    const places = { state: join(root, 'state'), folder: join(root, 'app'), releases: [current], current };
    const shared = new SharedFiles(places, changes);
    const [own, aside] = [join(places.folder, 'data'), shared.stagedOf('data')];
    changes.makeFolder(dirname(aside));
    changes.move(own, aside);
    shared.gather({ path: 'data', isFallback: false }, 'moved');
    changes.link(own, shared.homeOf('data'));
    const read = (folder: string): Record<string, string> =>
      Object.fromEntries(
        readdirSync(join(root, folder)).map((name) => [name, readFileSync(join(root, folder, name), 'utf8')]),
      );
    return { root, changes, read };
  }

  test("merges folders, and keeps another copy of a database together with that copy's journal", () => {
    const { root, changes, read } = gather();
    changes.commit();
    for (const folder of ['app/data', 'state/releases/1/data'])
      expect(read(folder)).toEqual({ old: 'old', new: 'new', 'a.db': 'in use' });
    const [left] = readdirSync(join(root, 'state/left'));
    expect(read(`state/left/${left}/data`)).toEqual({ 'a.db': 'stale', 'a.db-wal': 'stale journal' });
  });

  test('says of each copy that it sets aside where that is from, and which one the app uses', () => {
    const names = ['3', '2', '1'];
    const root = folderWith(Object.fromEntries(names.map((name) => [`releases/${name}/a.db`, name])));
    const releases = names.map((name) => join(root, 'releases', name));
    const [current, changes] = [join(root, 'releases/2'), new Changes()];
    const shared = new SharedFiles({ state: root, folder: join(root, 'app'), releases, current }, changes);
    shared.gather({ path: 'a.db', isFallback: false }, 'none');
    const said = changes.lines.map((line) => /uses that from (\S+), .* now (\S+left\/(\d)-\S+)/.exec(line) ?? []);
    expect(said.map(([, used, aside = '', name]) => [used, name, readFileSync(aside, 'utf8')])).toEqual([
      [join(current, 'a.db'), '3', '3'],
      [join(current, 'a.db'), '1', '1'],
    ]);
    expect(readFileSync(shared.homeOf('a.db'), 'utf8')).toBe('2');
  });

  test('keeps a file that is shared already when its folder is shared too', () => {
    const root = folderWith({ 'shared/data/a.db': 'rows', 'releases/1/data/b': 'new' });
    const [current, changes] = [join(root, 'releases/1'), new Changes()];
    changes.link(join(current, 'data/a.db'), join(root, 'shared/data/a.db'));
    const shared = new SharedFiles({ state: root, folder: join(root, 'app'), releases: [current], current }, changes);
    shared.gather({ path: 'data', isFallback: false }, 'none');
    changes.commit();
    expect(['a.db', 'b'].map((name) => readFileSync(join(current, 'data', name), 'utf8'))).toEqual(['rows', 'new']);
    expect(changes.lines).toEqual([]);
  });

  test('lets a rollback find what the app saves by rename, also when the file is gathered again after it', () => {
    const root = folderWith({ 'releases/2/db.json': 'one', 'releases/1/app.js': '' });
    const [newer, older] = [join(root, 'releases/2'), join(root, 'releases/1')];
    const gatherFor = (current: string): void => {
      const [places, changes] = [
        { state: root, folder: join(root, 'app'), releases: [newer, older], current },
        new Changes(),
      ];
      new SharedFiles(places, changes).gather({ path: 'db.json', isFallback: false }, 'none');
      changes.commit();
    };
    const contents = (): readonly string[] => [newer, older].map((one) => readFileSync(join(one, 'db.json'), 'utf8'));
    gatherFor(newer);
    writeFileSync(join(newer, 'draft'), 'two');
    renameSync(join(newer, 'draft'), join(newer, 'db.json'));
    expect(contents()).toEqual(['two', 'two']);
    gatherFor(older);
    expect(contents()).toEqual(['two', 'two']);
  });

  test('is undone to the last file', () => {
    const { root, changes } = gather();
    expect(changes.undo()).toEqual([]);
    const entries = readdirSync(root, { recursive: true, withFileTypes: true }).filter((one) => !one.isDirectory());
    const paths = entries.map(({ parentPath, name }) => join(parentPath, name));
    expect(Object.fromEntries(paths.map((path) => [path.slice(root.length + 1), readFileSync(path, 'utf8')]))).toEqual(
      files,
    );
  });
});

test('takes the recipes of tools for programs, which the app must not get from root', () => {
  const names = ['Makefile', 'compose.yaml', 'nightly.sh', 'db.json', 'settings.yaml'];
  const root = folderWith(emptyFiles(names.join(' ')));
  expect(names.filter((name) => hasProgram(join(root, name)))).toEqual(['Makefile', 'compose.yaml', 'nightly.sh']);
});

test.each([
  ['127.0.0.1:80', '0.0.0.0:80', true],
  ['[::]:80', '10.0.0.1:80', true],
  ['80', '[::1]:80', true],
  ['[::1]:80', '0.0.0.0:80', false],
  ['127.0.0.1:80', '127.0.0.2:80', false],
  ['127.0.0.1:80', '127.0.0.1:8080', false],
])('%s and %s exclude each other: %s', (one, other, expected) => {
  expect(overlaps(one, other)).toBe(expected);
});
