import { expect, test } from 'vitest';
import { drill, noLoss } from '../support/drill.ts';

test("a drill loses nothing when a request fills its worker's heap, and names that cause", async () => {
  const { code, report } = await drill('--kills', '2', '--sessions', '40', '--only', 'memory', '--seed', '5');
  expect(report).toMatchObject(noLoss);
  expect(code).toBe(0);
  expect(Object.keys(report.endings)).toEqual([expect.stringMatching(/, out of memory$/)]);
});
