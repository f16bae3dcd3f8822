import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { sim } from '../support/simulator.ts';

let folder = '';
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'limpet-sim-test-'));
});
afterAll(() => rm(folder, { recursive: true }));

test('the simulator breaks no invariant in sixteen seeds with two jobs, and reports what it has done', async () => {
  const report = join(folder, 'report.json');
  const { code, out } = await sim('--seeds', '16', '--jobs', '2', '--report', report);
  expect(out).toContain(' 0 failed');
  expect(code).toBe(0);
  const told: { counts: Record<string, number>; failures: unknown[]; seeds: number } = JSON.parse(
    await readFile(report, 'utf8'),
  );
  expect(told.seeds).toBe(16);
  expect(told.failures).toEqual([]);
  expect(told.counts['requests']).toBeGreaterThan(1_000);
  expect(told.counts['workers killed']).toBeGreaterThan(10);
});

test('the simulator refuses unknown options', async () => {
  expect((await sim('--seed', 'x')).code).toBe(2);
  expect((await sim('--faster')).out).toContain('unknown option --faster');
});
