import type { LogStats } from '@limpet/core';
import { expect, test } from 'vitest';
import type { NodeSlot } from '../workers/slot.ts';
import { LogWatch } from './log-watch.ts';

const well: LogStats = { bytes: 100, liveBytes: 40, damaged: 0, refused: 0, error: null };
const slotsOf = (...logs: readonly LogStats[]) => logs.map((log) => ({ life: { stats: { log } } }) as NodeSlot);

test('log watch: full at two nodes, on and off: one warning; the status has it while it lasts, and keeps the count', () => {
  const told: string[] = [];
  const watch = new LogWatch('/logs', (message) => told.push(message));
  const full = { ...well, refused: 3, error: 'ENOSPC' };
  watch.note(full, undefined, 0);
  watch.note(full, well, 1);
  watch.note({ ...well, refused: 4 }, full, 2);
  expect(told).toEqual([expect.stringMatching(/\/logs .*ENOSPC.*--session-log/)]);
  expect(watch.status(slotsOf(full, well))).toMatchObject({ bytes: 200, liveBytes: 80, problems: told });
  expect(watch.status(slotsOf(well))).toMatchObject({ refused: 7, problems: [] });
});

test('log watch: every worker skips the same record: counted and told once', () => {
  const told: string[] = [];
  const watch = new LogWatch('/logs', (message) => told.push(message));
  for (const damaged of [1, 1, 0]) watch.note({ ...well, damaged }, undefined, 0);
  expect(told).toHaveLength(1);
  expect(watch.status([])).toMatchObject({ damaged: 1, problems: told });
});
