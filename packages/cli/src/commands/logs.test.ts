import { expect, test } from 'vitest';
import { readSince } from './logs.ts';

const now = Temporal.ZonedDateTime.from('2027-01-08T12:00[Europe/Berlin]');

test.each([
  ['10m', '2027-01-08T10:50Z'],
  ['2 hours ago', '2027-01-08T09:00Z'],
  ['-1d', '2027-01-07T11:00Z'],
  ['9:30', '2027-01-08T08:30Z'],
  ['23:15:10', '2027-01-07T22:15:10Z'],
  ['2027-01-07', '2027-01-06T23:00Z'],
  ['2026-07-01 14:30:00.250', '2026-07-01T12:30:00.250Z'],
  ['2027-01-08T07:00:00Z', '2027-01-08T07:00Z'],
  ['2027-01-08T07:00-05:00', '2027-01-08T12:00Z'],
])('limpet logs --since %s begins at %s', (written, time) => {
  expect(readSince(written, now)).toBe(Date.parse(time));
});

test.each(['', '10', 'soon', '25:00', '2027-02-30'])('limpet logs --since "%s" is refused with examples', (written) => {
  expect(() => readSince(written, now)).toThrow('such as 10m');
});
