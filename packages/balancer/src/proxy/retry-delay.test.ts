import type { Member, View } from '@limpet/core';
import { expect, test } from 'vitest';
import { refreshMs } from '../limits/limits.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { ProxyRequest } from './request.ts';
import { RetryDelay } from './retry-delay.ts';

const [first, second] = [1, 2].map((number) => ({ term: 1, number })) as [View, View];

/** The limits of the waits after a 421 that were not over at once. The attempt was routed in the first view. */
async function waitsAfterRefusal(current: View, named: View): Promise<readonly number[]> {
  const waits: number[] = [];
  const request: Pick<ProxyRequest, 'waitLeftMs' | 'waitUntil'> = {
    waitLeftMs: 10_000,
    waitUntil(isMet, maxMs = Number.POSITIVE_INFINITY) {
      if (!isMet()) waits.push(maxMs);
      return Promise.resolve(true);
    },
  };
  const delay = new RetryDelay({ view: current } as ClusterState, request as ProxyRequest, () => true);
  await delay.until('refresh', {} as Member, first, named);
  return waits;
}

test('a retry after a 421 does not wait if the newer view has come during the attempt', async () => {
  expect(await waitsAfterRefusal(second, second)).toEqual([]);
});

test('a retry after a 421 waits for the view that the worker has named, or briefly if that is the same', async () => {
  // The view does not change here, so a pause follows, which a new one would end.
  const backoff = expect.toSatisfy((ms: number) => ms < 5);
  expect(await waitsAfterRefusal(first, second)).toEqual([Number.POSITIVE_INFINITY, backoff]);
  expect(await waitsAfterRefusal(first, first)).toEqual([refreshMs, backoff]);
});
