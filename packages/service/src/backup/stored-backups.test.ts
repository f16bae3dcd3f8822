import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { describeRecord } from '../records/last-backup.ts';
import { readBackupSettings } from './backup-settings.ts';
import { parseManifest } from './manifest.ts';
import { parseSnapshots, tagsOf } from './snapshots.ts';

/* What the first release with backups has stored for the service books: a complete snapshot, and then one whose dump has failed. */

const folder = join(import.meta.dirname, '../../../../test/fixtures/stored-backups');
const read = (name: string): string => readFileSync(join(folder, name), 'utf8');
const settings = readBackupSettings(join(folder, 'settings.json'));

test("reads the server's settings whole", () => {
  expect(settings).toEqual(JSON.parse(read('settings.json')));
});

test('knows the snapshots by their tags, and gives later ones the same tags, by which they are thinned out together', () => {
  const server = settings?.serverId ?? '';
  expect(parseSnapshots(read('snapshots.json'))).toMatchObject([
    { server, service: 'books', isComplete: true },
    { server, service: 'books', isComplete: false },
  ]);
  expect(JSON.parse(read('snapshots.json'))).toMatchObject(
    [true, false].map((is) => ({ tags: tagsOf(server, 'books', is) })),
  );
});

test('reads the manifest, and refuses that of a later format', () => {
  const { service, paths, state, databases, problems, users, keys } = parseManifest(read('manifest.json'));
  expect([service.beforeBackup, state, problems, keys]).toEqual([
    expect.stringContaining('$DUMP_DIR'),
    '/var/lib/books',
    ['--before-backup has exited with 1'],
    'ssh-ed25519 AAAA ann\n',
  ]);
  expect(paths.filter(({ isOwn }) => !isOwn)).toEqual([{ path: '/etc/books.env', isOwn: false, aliases: [] }]);
  expect(databases).toMatchObject([{ path: '/var/lib/books/shared/books.db', uid: users.books }]);
  expect(() => parseManifest(read('manifest.json').replace('"format": 1', '"format": 2'))).toThrow('a later Limpet');
});

test('reads the record of the last backup, which is overdue after two days', () => {
  const record = JSON.parse(read('last.json'));
  const { completeAtMs } = record;
  const after = (hours: number) => describeRecord(record, completeAtMs + hours * 3_600_000);
  expect([after(47), after(49)]).toEqual(
    [false, true].map((isOverdue) => ({ outcome: 'incomplete', completeAtMs: expect.any(Number), isOverdue })),
  );
});
