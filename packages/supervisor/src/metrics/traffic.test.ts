import { expect, test } from 'vitest';
import { quantile } from './traffic.ts';

// Bounds: 0.5, 1, 2.5, 5, 10, … ms.
test('interpolates a quantile within its bucket, and never above the last bound', () => {
  expect(quantile([0, 0, 0, 100], 0.5)).toBe(3.75);
  expect(quantile([50, 0, 0, 0, 50], 0.5)).toBe(0.5);
  expect(quantile([50, 0, 0, 0, 50], 0.99)).toBe(9.9);
  expect(quantile([...Array(14).fill(0), 3], 0.5)).toBe(10_000);
  expect(quantile([], 0.5)).toBe(0);
});
