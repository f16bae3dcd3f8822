import { expect, test } from 'vitest';
import { playStory } from './play.ts';
import { openRealSite } from './real-site.ts';

test.each([
  [192, ['rolled back', 'canary', 'canary']],
  [200, ['taken back', 'deployed']],
  [187, ['deployed', 'canary', 'rolled back']],
  [239, ['deployed', 'deployed', 'canary']],
])(
  'lets each sound version through and takes each broken one back, on a cluster with the seed %d',
  async (seed, ends) => {
    expect(await playStory(seed, openRealSite)).toEqual(ends);
  },
);
