import { afterEach, expect, test } from 'vitest';
import { chooseSeeds } from '../../../operations/generated/plan.ts';
import { endHosts } from '../hosts.ts';
import { findDifferences } from './compare.ts';

const seeds = chooseSeeds([1, 2, 4, 5, 7, 8, 11, 12, 13, 14, 15, 20]);

afterEach(endHosts);

test.each(seeds)('gives the app and its clients what Node alone gives them, with the seed %i', async (seed) => {
  expect(await findDifferences(seed)).toBe('');
});
