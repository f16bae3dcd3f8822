import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Pace } from '@limpet/system';
import { expect, test, vi } from 'vitest';
import type { ProcessEnvironment } from '../processes/environment.ts';
import { runDirectoryAt } from '../run-directory/run-directory.ts';
import { RunDirectoryGuard } from './run-directory-guard.ts';

test('warns once and goes on when the run directory is replaced by something that cannot be opened', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-guard-'));
  const run = runDirectoryAt(join(folder, 'run'));
  const sockets = join(run.path, 'sockets');
  mkdirSync(run.path);
  writeFileSync(run.keys, 'keys');
  const told: string[] = [];
  const renew = vi.fn(async () => {});
  const environment = {
    run,
    sockets,
    pace: new Pace(),
    outputs: { renew() {} },
    control: { renew, of: () => [] },
    warn: (why: string) => told.push(why),
  };
  const guard = new RunDirectoryGuard(environment as unknown as ProcessEnvironment, null);
  rmSync(run.path, { recursive: true });
  symlinkSync(run.path, run.path);
  await vi.waitUntil(() => told.length > 0);
  // Waits for a few more checks.
  await new Promise((resolve) => setTimeout(resolve, 350));
  expect(told).toEqual([expect.stringMatching(/run cannot be recreated: /)]);
  await guard.close();
  rmSync(folder, { recursive: true });
});
