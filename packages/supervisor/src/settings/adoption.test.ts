import { expect, test } from 'vitest';
import { decideAdoption } from './adoption.ts';

const choices = {
  on: { adoptSessions: true, isAdoptionChosen: true },
  off: { adoptSessions: false, isAdoptionChosen: true },
  nothing: { adoptSessions: false, isAdoptionChosen: false },
};

test.each([
  ['nothing', 'off', false, 'off'],
  ['nothing', 'unrecorded', false, 'off'],
  ['nothing', 'unrecorded', true, 'inherited'],
  ['nothing', 'inherited', false, 'inherited'],
  ['nothing', 'on', true, 'dropped'],
  ['nothing', 'dropped', true, 'dropped'],
  ['nothing', 'dropped', false, 'off'],
  ['on', 'dropped', true, 'on'],
  ['on', 'inherited', true, 'on'],
  ['off', 'inherited', true, 'off'],
  ['off', 'unrecorded', true, 'off'],
] as const)(
  'if the owner says %s after "%s", and adopted sessions are stored: %s, adoption is "%s"',
  (choice, former, hasAdopted, expected) => {
    expect(decideAdoption(choices[choice], former, () => hasAdopted)).toBe(expected);
  },
);

test('reads no session for a run directory that has never adopted', () => {
  expect(decideAdoption(choices.nothing, 'off', () => expect.unreachable())).toBe('off');
});
