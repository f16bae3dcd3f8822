import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { decideAdoption, readAdoption } from './adoption.ts';

const choices = {
  on: { adoptSessions: true, isAdoptionChosen: true },
  off: { adoptSessions: false, isAdoptionChosen: true },
  nothing: { adoptSessions: false, isAdoptionChosen: false },
};

test.each([
  ['nothing', 'off', false, 'off'],
  ['nothing', 'on', false, 'off'],
  ['nothing', 'on', true, 'dropped'],
  ['nothing', 'dropped', true, 'dropped'],
  ['nothing', 'dropped', false, 'off'],
  ['on', 'dropped', true, 'on'],
  ['off', 'on', true, 'off'],
] as const)(
  'if the owner says %s after "%s", and adopted sessions are stored: %s, adoption is "%s"',
  (choice, former, hasAdopted, expected) => {
    expect(decideAdoption(choices[choice], former, () => hasAdopted)).toBe(expected);
  },
);

test('reads no session for a run directory that has never adopted', () => {
  expect(decideAdoption(choices.nothing, 'off', () => expect.unreachable())).toBe('off');
});

test('does not inherit the adoption of a run directory that has adopted by default', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-adoption-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const run = { adoption: join(folder, 'adoption.json') };
  const decide = () => decideAdoption(choices.nothing, readAdoption(run), () => true);
  expect(decide()).toBe('dropped');
  writeFileSync(run.adoption, '{"adoption":"inherited"}');
  expect(decide()).toBe('dropped');
});
