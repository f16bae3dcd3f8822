import { expect, test } from 'vitest';
import { parseOpenFilesMax, readOpenFilesMax } from './resources.ts';

test('reads the soft limit of open files, and assumes none without it', () => {
  const text = (soft: string) =>
    `Limit                     Soft Limit           Hard Limit           Units     \nMax open files            ${soft}                 4096                 files     \n`;
  expect(parseOpenFilesMax(text('1024'))).toBe(1024);
  expect(parseOpenFilesMax(text('unlimited'))).toBe(Number.POSITIVE_INFINITY);
  expect(parseOpenFilesMax('')).toBe(Number.POSITIVE_INFINITY);
  expect(readOpenFilesMax()).toBeGreaterThan(100);
});
