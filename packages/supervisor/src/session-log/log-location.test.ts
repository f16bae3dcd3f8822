import { expect, test } from 'vitest';
import { decideLogLocation } from './log-location.ts';

const mib = 1024 ** 2;

test.each([
  ['enough shared memory', {}, 256, 0, '/dev/shm', null],
  ["Docker's default", {}, 64, 0, '/run', 'has only 64 MB free'],
  ['too little for the saved sessions', {}, 500, 200, '/run', 'less than 600 MB'],
  ['no shared memory', {}, null, 0, '/run', 'there is no writable /dev/shm'],
  ['--session-log', { sessionLog: '/disk' }, 256, 0, '/disk', null],
  ['--session-sync alone', { sessionSyncMs: 1_000 }, 256, 0, '/run', null],
  ['--keep-sessions off with little', { keepSessions: false }, 64, 0, '/dev/shm', 'off the disk'],
])('placement: %s', (_, options, free, load, directory, warning) => {
  const facts = { fallback: '/run', freeBytes: free && free * mib, loadBytes: load * mib };
  expect(decideLogLocation({ keepSessions: true, ...options }, facts)).toEqual({
    directory,
    warning: warning && expect.stringContaining(warning),
  });
});
