import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { runCommand } from '../support/command.ts';

const tour = (env: { readonly [name: string]: string }) =>
  runCommand(process.execPath, [fileURLToPath(new URL('../../packages/demo/dist/tour.js', import.meta.url))], {
    env,
    timeoutMs: 240_000,
  });

test('the tour writes six chapters of plain text into a pipe, confirms every claim, and exits with 0', async () => {
  const { code, stdout, stderr } = await tour({});
  expect([code, stderr], stdout).toEqual([0, '']);
  expect(stdout).not.toContain('\x1b');
  expect(stdout.match(/^\d {2}\S.*$/gm)).toHaveLength(6);
  expect(stdout.match(/^ {3}✓/gm)?.length).toBeGreaterThan(10);
  expect(stdout).toContain('The balance fell by 20.00: each was made once.');
  for (const line of stdout.split('\n')) expect(line.length, line).toBeLessThanOrEqual(110);
});

test('the tour says that its claims fail, and exits with 1, if sessions die with their node', async () => {
  const { code, stdout } = await tour({ LIMPET_STORE: 'memory' });
  expect(code).toBe(1);
  expect(stdout).toContain('✗ NOT SO');
});
