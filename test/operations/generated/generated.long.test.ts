import { expect, test } from 'vitest';
import { operationNames } from './operations.ts';
import { chooseSeeds, drawPlan } from './plan.ts';
import { runSeeds } from './run.ts';

const usualSeeds = [92, 87, 13, 4, 6, 14, 23, 20, 18];
const atOnce = 3;

const seeds = chooseSeeds(usualSeeds);
const groups = seeds.flatMap((_, at) => (at % atOnce === 0 ? [seeds.slice(at, at + atOnce)] : []));

test('draws every operation and every size of cluster, and slow apps, with the usual seeds', () => {
  const plans = usualSeeds.map(drawPlan);
  const drawn = plans.flatMap(({ steps }) => steps.flatMap(({ first, second }) => [first, second?.name ?? first]));
  expect(new Set(drawn)).toEqual(new Set(operationNames));
  expect(new Set(plans.map(({ nodes }) => nodes))).toEqual(new Set([1, 2, 4]));
  expect(plans.filter(({ startMs }) => startMs > 0).map(({ nodes }) => nodes)).toEqual([1, 2]);
});

for (const group of groups)
  test(`fails no request, and ends each command truly, with the seeds ${group.join(', ')}`, async () => {
    expect(await runSeeds(group)).toBe('');
  });
