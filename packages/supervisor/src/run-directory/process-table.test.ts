import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startTimeOf } from '@limpet/system';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessTable, readTable } from './process-table.ts';

test('keeps restarts and uptime across a reattachment, and starts a reused name at zero', () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-table-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'processes.json');
  const first = new ProcessTable(path, expect.unreachable);
  for (const name of ['n1', 'n1', 'n1', 'n2', 'n2']) first.nextIncarnation(name);
  first.retire('n2');
  expect(first.nextIncarnation('n2')).toBe(3);
  first.add({
    name: 'n2',
    role: 'worker',
    incarnation: 3,
    pid: process.pid,
    startTime: startTimeOf(process.pid),
    startedAt: 1_000,
  });

  const second = new ProcessTable(path, expect.unreachable, readTable(path));
  expect(['n1', 'n2', 'n3'].map((name) => second.restartsOf(name))).toEqual([2, 0, 0]);
  expect(second.uptimeMsOf(process.pid, 5_000)).toBe(4_000);
});
