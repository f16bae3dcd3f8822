import { expect, test } from 'vitest';
import { chooseSeeds } from './plan.ts';
import { runSeeds } from './run.ts';

const seeds = chooseSeeds([55, 2, 23]);

test(`fails no request, and ends each command truly, in the first two steps of the seeds ${seeds.join(', ')}`, async () => {
  expect(await runSeeds(seeds, 2)).toBe('');
});
