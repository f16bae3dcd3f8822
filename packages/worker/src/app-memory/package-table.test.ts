import { expect, test } from 'vitest';
import { knownPackages, memorystore, socketAdapter } from './package-table.ts';

test('each note ends with the remedy that needs no change of the app', () => {
  const findings = [...[...knownPackages.values()].map(({ finding }) => finding), memorystore, socketAdapter];
  expect(findings.filter(({ text }) => !text.endsWith('--nodes 1'))).toEqual([]);
});

test('a package that counts as soon as it is loaded, as a scheduler may, gets no note that states its harm as a fact', () => {
  const loaded = [...knownPackages].filter(([, { uses, isUsedAtStart }]) => uses === undefined || isUsedAtStart);
  const isConditional = (text: string): boolean => /\b(?:may|if|unless)\b/.test(text.split('. ')[0] ?? '');
  expect(loaded.map(([name]) => name)).toContain('node-cron');
  expect(loaded.filter(([, { finding }]) => !isConditional(finding.text))).toEqual([]);
});
