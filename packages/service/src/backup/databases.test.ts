import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, onTestFinished, test } from 'vitest';
import { copyDatabases, findDatabases } from './databases.ts';

function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

function ask(file: string, sql: string): unknown {
  mkdirSync(dirname(file), { recursive: true });
  using database = new DatabaseSync(file);
  return Object.values(database.prepare(sql).get() ?? {})[0];
}

test('knows a database by its header, but not among uploads or what is left out', () => {
  const root = makeFolder();
  for (const path of ['data/no-ending', 'photo.jpg', 'uploads/visitor.db', '.npm/cache.db'])
    ask(join(root, path), 'create table t (n)');
  writeFileSync(join(root, 'text.sqlite'), 'x'.repeat(4_096));
  const { databases } = findDatabases([root], [{ path: join(root, '.npm') }]);
  expect(databases.toSorted()).toEqual([join(root, 'data/no-ending'), join(root, 'photo.jpg')]);
});

test('copies one moment of a database that another process writes all the time', async () => {
  const [file, copies] = [join(makeFolder(), 'bank.db'), makeFolder()];
  // The copy takes several steps, and each transaction changes both ends of the file.
  const script = `const bank = new (require('node:sqlite').DatabaseSync)(process.argv[1], { timeout: 60000 });
    bank.exec(\`pragma page_size = 512; pragma journal_mode = wal; pragma synchronous = off; create table debit (n); insert into debit values (0);
      create table ballast (b); insert into ballast values (zeroblob(10000000)); create table credit (n); insert into credit values (0)\`);
    for (let n = 1; ; n++) {
      bank.exec('begin; update debit set n = n + 1; update credit set n = n + 1; commit');
      if (n === 100) require('node:fs').writeSync(1, 'acknowledged');
    }`;
  const writer = spawn(process.execPath, ['-e', script, file], { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(writer.stdout, 'data');
  const result = await copyDatabases([file], copies).finally(() => writer.kill('SIGKILL'));
  await once(writer, 'exit');
  expect(result).toMatchObject({ databases: [{ path: file }], problems: [] });
  expect(readdirSync(copies)).toEqual(['0']);
  const copy = join(copies, '0');
  expect(ask(copy, 'pragma integrity_check')).toBe('ok');
  expect(ask(copy, 'select debit.n from debit join credit using (n)')).toBeGreaterThanOrEqual(100);
});

test('rolls back the journal of a crash, and leaves no file beside an idle database', async () => {
  const [folder, crashed, copies] = [makeFolder(), makeFolder(), makeFolder()];
  using database = new DatabaseSync(join(folder, 'a.db'));
  database.exec(
    'create table t (b); insert into t values (1); pragma cache_size = 1; begin; update t set b = zeroblob(1000000)',
  );
  for (const name of ['a.db', 'a.db-journal']) copyFileSync(join(folder, name), join(crashed, name));
  ask(join(crashed, 'idle.db'), 'pragma journal_mode = wal');
  await copyDatabases([join(crashed, 'a.db'), join(crashed, 'idle.db')], copies);
  expect(ask(join(copies, '0'), 'select b from t')).toBe(1);
  expect(readdirSync(crashed)).toEqual(['a.db', 'idle.db']);
});

test('names a damaged database, and goes on with the next', async () => {
  const [folder, copies] = [makeFolder(), makeFolder()];
  const [damaged, gone, whole] = [join(folder, 'damaged'), join(folder, 'gone'), join(folder, 'whole')];
  writeFileSync(damaged, `SQLite format 3\0${'x'.repeat(4_096)}`);
  ask(whole, 'create table t (n)');
  expect(await copyDatabases([damaged, gone, whole], copies)).toMatchObject({
    databases: [{ path: whole }],
    problems: [expect.stringMatching(/damaged is stored only as a plain file.*not a database/)],
  });
  expect([readdirSync(copies), ask(join(copies, '0'), 'select name from sqlite_schema')]).toEqual([['0'], 't']);
});
