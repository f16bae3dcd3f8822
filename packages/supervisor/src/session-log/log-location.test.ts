import { join } from 'node:path';
import { defaultConfig } from '@limpet/config';
import { expect, test } from 'vitest';
import { runDirectoryAt } from '../run-directory/run-directory.ts';
import { CurrentLog } from './current-log.ts';
import { decideLogLocation, defaultLogBytes, machineMemory } from './log-location.ts';

const mib = 1024 ** 2;

test.each([
  ['enough shared memory', {}, 256, 0, '/dev/shm', null],
  ["Docker's default", {}, 64, 0, '/run', 'has only 64 MB free'],
  ['too little for the saved sessions', {}, 300, 200, '/run', 'less than 320 MB'],
  ["a budget that Docker's default has room for", { sessionLogBytes: 48 * mib }, 64, 0, '/dev/shm', null],
  ['no shared memory', {}, null, 0, '/run', 'there is no writable /dev/shm'],
  ['--session-log', { sessionLog: '/disk' }, 256, 0, '/disk', null],
  ['--session-sync alone', { sessionSyncMs: 1_000 }, 256, 0, '/run', null],
  ['--keep-sessions off with little', { keepSessions: false }, 64, 0, '/dev/shm', 'off the disk'],
])('chooses the place of the log: %s', (_, options, free, load, directory, warning) => {
  const facts = { fallback: '/run', freeBytes: free && free * mib, loadBytes: load * mib };
  expect(decideLogLocation({ ...defaultConfig(), ...options }, facts)).toEqual({
    directory,
    warning: warning && expect.stringContaining(warning),
  });
});

test.each([
  ['is a quarter of the memory', 512 * mib, 0, 128 * mib],
  ['stays when the loaded sessions fit', 512 * mib, 100 * mib, 128 * mib],
  ['is raised for loaded sessions that do not fit', 512 * mib, 140 * mib, 200 * mib],
])('the default budget %s', (_, memory, loaded, expected) => {
  const bytes = defaultLogBytes(memory, loaded);
  expect(Math.round(bytes / mib)).toBe(expected / mib);
});

test('a log on a disk has the budget of one in shared memory', () => {
  const parts = { run: runDirectoryAt('/var/lib/shop/limpet'), options: defaultConfig(), clockZeroMs: 0, loaded: [] };
  const log = new CurrentLog({ ...parts, path: join(import.meta.dirname, 'limpet-log-0') });
  expect(log.bytesMax).toBe(Math.floor(machineMemory() / 4));
});
