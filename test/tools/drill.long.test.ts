import { expect, test } from 'vitest';
import { drill, noLoss } from '../support/drill.ts';

test('drill: a request that fills the heap of its worker: nothing is lost, and the death is told by its cause', async () => {
  const { code, report } = await drill('--kills', '2', '--sessions', '40', '--only', 'memory', '--seed', '5');
  expect(report).toMatchObject(noLoss);
  expect(code).toBe(0);
  expect(Object.keys(report.endings)).toEqual([expect.stringMatching(/, out of memory$/)]);
});
