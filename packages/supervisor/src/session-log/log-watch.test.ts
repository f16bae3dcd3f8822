import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { LogStats } from '@limpet/core';
import { expect, onTestFinished, test } from 'vitest';
import { noStats } from '../base/control-server.ts';
import { LogWatch } from './log-watch.ts';

const usage = { bytes: 0, liveBytes: 0, limitBytes: 0 };
const well: LogStats = { bytes: 100, liveBytes: 40, usage, evicted: 0, damaged: 0, refused: 0, error: null };
const workersOf = (...logs: readonly LogStats[]) => logs.map((log) => ({ stats: { ...noStats, log } }));

test('warns once when logs are full on and off, and keeps the count of refusals', () => {
  const told: string[] = [];
  const watch = new LogWatch('/logs', (message) => told.push(message));
  const full = { ...well, refused: 3, error: 'ENOSPC' };
  watch.record(full, undefined, 0);
  watch.record(full, well, 1);
  watch.record({ ...well, refused: 4 }, full, 2);
  expect(told).toEqual([expect.stringMatching(/\/logs .*ENOSPC.*--session-log/)]);
  expect(watch.status(workersOf(full, well))).toMatchObject({ problems: told });
  expect(watch.status(workersOf(well))).toMatchObject({ refused: 7, problems: [] });
});

test('names the cause of a refusal that was over before the report', () => {
  const told: string[] = [];
  const watch = new LogWatch('/logs', (message) => told.push(message));
  watch.record({ ...well, refused: 1, whyRefused: 'ENOSPC' }, well, 0);
  expect(told).toEqual([expect.stringContaining('(ENOSPC)')]);
});

test('counts the files of dead workers while no worker lives', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-watch-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const log of ['n1.1', 'n1.2']) {
    mkdirSync(join(folder, log));
    writeFileSync(join(folder, log, '00000001.log'), Buffer.alloc(100));
  }
  const watch = new LogWatch(folder, () => {});
  watch.record({ ...well, usage: { bytes: 100, liveBytes: 80, limitBytes: 1_000 } }, undefined, 0);
  expect(watch.status([])).toMatchObject({ bytes: 200, liveBytes: 80, limitBytes: 1_000, problems: [] });
});

test('warns once before the log is full, and once when sessions are evicted', () => {
  const told: string[] = [];
  const watch = new LogWatch('/logs', (message) => told.push(message));
  const crowded = { ...well, usage: { bytes: 700, liveBytes: 620, limitBytes: 1_000 } };
  watch.record(crowded, undefined, 0);
  watch.record({ ...crowded, evicted: 2 }, crowded, 1);
  watch.record({ ...crowded, evicted: 5 }, { ...crowded, evicted: 2 }, 2);
  expect(told).toEqual([
    expect.stringMatching(/62 %.*--session-log-bytes/),
    expect.stringContaining('evicted to make room'),
  ]);
  expect(watch.status([])).toMatchObject({ evicted: 5, problems: [told[0]] });
});

test('counts and reports a record once when every worker skips it', () => {
  const told: string[] = [];
  const watch = new LogWatch('/logs', (message) => told.push(message));
  for (const damaged of [1, 1, 0]) watch.record({ ...well, damaged }, undefined, 0);
  expect(told).toHaveLength(1);
  expect(watch.status([])).toMatchObject({ damaged: 1, problems: told });
});
