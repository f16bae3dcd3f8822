import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { runCommand } from '../support/command.ts';

const tour = (env: { readonly [name: string]: string }) =>
  runCommand(process.execPath, [fileURLToPath(new URL('../../packages/demo/dist/tour.js', import.meta.url))], {
    env,
    timeoutMs: 240_000,
  });

test('tour: into a pipe: six chapters of plain text, every claim holds, exit 0', async () => {
  const { code, stdout, stderr } = await tour({});
  expect([code, stderr], stdout).toEqual([0, '']);
  expect(stdout).not.toContain('\x1b');
  expect(stdout.match(/^\d {2}\S.*$/gm)).toHaveLength(6);
  expect(stdout.match(/^ {3}✓/gm)?.length).toBeGreaterThan(10);
  expect(stdout).toContain('The balance fell by 20.00: each was made once.');
  for (const line of stdout.split('\n')) expect(line.length, line).toBeLessThanOrEqual(110);
});

test('tour: sessions that die with their node: the claims do not hold, and it says so, exit 1', async () => {
  const { code, stdout } = await tour({ LIMPET_STORE: 'memory' });
  expect(code).toBe(1);
  expect(stdout).toContain('✗ NOT SO');
});
