import { constants, PerformanceObserver } from 'node:perf_hooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { countGarbage } from './garbage.ts';

test('makes this Node collect the young generation, and not the whole heap', async () => {
  const spans: { readonly startTime: number; readonly detail: { readonly kind: number } }[] = [];
  const observer = new PerformanceObserver((list) => spans.push(...(list.getEntries() as unknown as typeof spans)));
  observer.observe({ entryTypes: ['gc'] });
  onTestFinished(() => observer.disconnect());
  const chunk = Buffer.allocUnsafeSlow(16 * 1024 * 1024);
  const fromMs = performance.now();
  for (let count = 0; count < 10; count += 1) countGarbage(chunk);
  const toMs = performance.now();
  const forced = () => spans.filter(({ startTime }) => startTime >= fromMs && startTime <= toMs);
  await vi.waitUntil(() => forced().length >= 10, { timeout: 20_000 });
  const young = forced().filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MINOR);
  expect(young.length).toBeGreaterThanOrEqual(10);
});
