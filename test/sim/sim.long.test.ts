import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { sim } from '../support/simulator.ts';

test('writes the same log for the same seed, byte for byte', async () => {
  const logOf = async (seed: string) => {
    const { out } = await sim('--seed', seed, '--seeds', '1', '--log');
    // A slow machine prints the progress before the sum.
    return out.slice(0, out.search(/^(?:1 of )?1 seeds,/m));
  };
  const other = await logOf('8');
  for (const seed of ['7', '16']) {
    const [first, second] = [await logOf(seed), await logOf(seed)];
    expect(first.length).toBeGreaterThan(10_000);
    expect(second).toBe(first);
    expect(other).not.toBe(first);
  }
  // Also after other seeds in the same process.
  expect((await sim('--seed', '6', '--seeds', '3', '--log')).out).toContain(other);
});

test('catches a broken rule with its seed, and exits 1 when a mutant survives', async () => {
  const told = await sim('--mutant', 'a change is logged after its response', '--seeds', '20');
  expect(told.out).toMatch(/after its response: seed \d+, logged: /);
  expect(told.out).toContain('1 of 1 mutants caught');
  expect(told.code).toBe(0);
  const known = ['--known', fileURLToPath(new URL('../sim/mutants/seeds.json', import.meta.url))];
  const late = await sim('--mutant', 'a short write counts as complete', '--seeds', '1', ...known);
  expect([late.code, late.out]).toEqual([0, expect.stringContaining('1 of 1 mutants caught')]);
  // No session moves within a millisecond.
  const harmless = await sim('--mutant', 'the former primary is not waited for', '--seeds', '1', '--ticks', '1');
  expect(harmless.out).toContain('SURVIVES 1 seeds');
  expect(harmless.code).toBe(1);
});
