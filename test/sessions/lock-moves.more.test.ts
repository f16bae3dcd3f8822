import { describe, expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { lockedApp as app, testLockMoves } from './lock-moves.ts';

useRealTimes();

describe.each(['buddy', 'redis'] as const)('a lock with the store %s', testLockMoves);

test('an app with a lock does not start with sealed cookies, and is told why', async () => {
  await expect(startCluster({ app, nodes: 1, flags: ['--store', 'sealed'] })).rejects.toThrow(
    /lock\(\) cannot hold, because each request brings its own copy/,
  );
});

test('an app with a lock does not start with --all-machines, and is told why', async () => {
  const flags = ['--store', 'redis://127.0.0.1:1', '--all-machines'];
  await expect(startCluster({ app, nodes: 1, flags })).rejects.toThrow(/lock\(\) cannot hold, because it covers one/);
});
