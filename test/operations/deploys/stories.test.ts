import { expect, test } from 'vitest';
import { ModelSite } from './model-site.ts';
import { playStory } from './play.ts';

const firstSeed = Number(process.env['LIMPET_FUZZ_SEED'] ?? 1);
const count = Number(process.env['LIMPET_FUZZ_CASES'] ?? 100);

test(`lets each sound version through and takes each broken one back, in ${count} stories without processes`, async () => {
  const outcomes: string[] = [];
  // `playStory` throws if a sound version is taken back, a broken one stays, or a user ends at the wrong version.
  for (let seed = firstSeed; seed < firstSeed + count; seed += 1)
    outcomes.push(...(await playStory(seed, ModelSite.open)));
  // The stories must include each way in which a deploy can end.
  if (count >= 100)
    expect(outcomes).toEqual(expect.arrayContaining(['deployed', 'rolled back', 'taken back', 'canary']));
});
