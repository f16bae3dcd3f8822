import { expect, test } from 'vitest';
import { formatCents, parseCents } from './transfer.ts';

test('formats cents with groups and two decimals', () => {
  expect([0, 5, -5, 123_450, -123_456_789].map((cents) => formatCents(cents))).toEqual([
    '0.00',
    '0.05',
    '-0.05',
    '1,234.50',
    '-1,234,567.89',
  ]);
  expect(formatCents(123_450, 'comma')).toBe('1.234,50');
});

test('parses only a positive amount with at most two decimals', () => {
  expect(['12', '12.5', ' 12,50 ', '1000000'].map((text) => parseCents(text))).toEqual([
    1_200, 1_250, 1_250, 100_000_000,
  ]);
  for (const text of ['', '0', '-1', '0.234', '1e3', '1000000.01', 'NaN', '12.', '1,23,4', '1,234,50'])
    expect(parseCents(text), text).toMatch(/^an amount .* is needed/);
});

test('parses what it formats, in either style', () => {
  for (const style of ['point', 'comma'] as const)
    for (const cents of [5, 123_450, 100_000_000]) expect(parseCents(formatCents(cents, style))).toBe(cents);
  expect(parseCents('1,000,000')).toBe(100_000_000);
});

test.each(['1,234', '1.234'])('says why %s is ambiguous', (text) => {
  expect(parseCents(text)).toBe(`${text} could have thousands or decimals, so write 1234 or use two decimals`);
});
