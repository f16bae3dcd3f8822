import { expect, test } from 'vitest';
import type { Status } from '../status.ts';
import { MemoryLimit } from './memory-limit.ts';
import { checkMemory, type MemoryTarget } from './memory-watch.ts';

/** A quiet cluster with a limit of 100 bytes. Its one worker has last reported `reportedBytes`, and reports again only when it is asked. */
async function watchIdleCluster(reportedBytes: number, currentBytes: number, startMemoryBytes = 50) {
  const node = {
    id: 'n1',
    incarnation: 1,
    health: 'alive',
    mode: 'ready',
    memoryBytes: reportedBytes,
    startMemoryBytes,
  };
  const seen = { restarts: 0, refreshes: 0 };
  const target: MemoryTarget = {
    status: () => ({ settled: true, restarts: [], nodes: [node] }) as unknown as Status,
    async refresh() {
      seen.refreshes += 1;
      node.memoryBytes = currentBytes;
    },
    mayRestartJob: () => true,
    restart() {
      seen.restarts += 1;
      node.memoryBytes = 0;
    },
    warn() {},
  };
  const limit = new MemoryLimit(100);
  for (let second = 0; second < 9; second += 1) await checkMemory(target, limit);
  return seen;
}

test('does not restart a worker whose last report has met a short peak', async () => {
  expect(await watchIdleCluster(120, 80)).toEqual({ restarts: 0, refreshes: 1 });
});

test('restarts a worker that three new reports show above the limit', async () => {
  expect(await watchIdleCluster(120, 120)).toEqual({ restarts: 1, refreshes: 3 });
});

test('leaves the cluster idle for a worker that is below the limit, or has been spared', async () => {
  expect(await watchIdleCluster(80, 80)).toEqual({ restarts: 0, refreshes: 0 });
  expect(await watchIdleCluster(120, 120, 120)).toEqual({ restarts: 0, refreshes: 3 });
});
