import type { Status } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { describeMove } from './long-running-command.ts';

test('shows the sessions of a join as an estimate, and those of a drain as a count', () => {
  const lineOf = (kind: string): string =>
    describeMove({ moving: { node: 'n2', kind, left: 12, total: 50, perSecond: null, etaMs: null } } as Status);
  expect(lineOf('join')).toBe('n2: about 12 of about 50 sessions to take over');
  expect(lineOf('drain')).toBe('n2: 12 of 50 sessions to hand over');
});
