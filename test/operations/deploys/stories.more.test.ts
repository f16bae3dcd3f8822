import { expect, test } from 'vitest';
import { playStory } from './play.ts';
import { openRealSite } from './real-site.ts';

test('lets a sound version through and takes a broken one back, on a cluster with sessions', async () => {
  expect(await playStory(176, openRealSite)).toEqual(['rolled back', 'deployed']);
});
