import { expect, test } from 'vitest';
import { knownPackages, memorystore, socketAdapter } from './package-table.ts';

test('each note ends with the remedy that needs no change of the app', () => {
  const findings = [...[...knownPackages.values()].map(({ finding }) => finding), memorystore, socketAdapter];
  expect(findings.filter(({ text }) => !text.endsWith('--nodes 1'))).toEqual([]);
});
