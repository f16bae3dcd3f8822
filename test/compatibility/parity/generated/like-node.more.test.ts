import { afterAll, expect, test, vi } from 'vitest';
import { chooseSeeds } from '../../../operations/generated/plan.ts';
import { endHosts } from '../hosts.ts';
import { findDifferences } from './compare.ts';
import { actKinds, drawScript, office } from './plan.ts';

const usualSeeds = [1585, 224, 1599, 743];

// Each seed runs two clusters and the app alone.
vi.setConfig({ maxConcurrency: 2 });
afterAll(endHosts);

test('draws every act, background, interruption, protocol and lane, and the four ends, with the usual seeds', () => {
  const scripts = usualSeeds.map(drawScript);
  const scenes = scripts.flatMap((script) => script.scenes);
  expect(new Set(scenes.flatMap(({ clients }) => clients.map(({ act }) => act.kind)))).toEqual(new Set(actKinds));
  expect(new Set(scenes.map(({ background }) => background.kind))).toEqual(new Set(['idle', 'block', 'batch']));
  const interruptions = scenes.flatMap(
    ({ background }) => (background.kind === 'block' && background.interruption) || [],
  );
  expect(new Set(interruptions)).toEqual(new Set(['death', 'restart']));
  expect(scenes.flatMap(({ clients }) => clients.map(({ act }) => act))).toContain(office);
  expect(new Set(scripts.map(({ protocol }) => protocol))).toEqual(new Set(['HTTP/1.1', 'TLS', 'HTTP/2']));
  expect(new Set(scripts.map(({ lane }) => lane))).toEqual(new Set(['fast', 'careful']));
  expect(new Set(scripts.map(({ ending }) => `${ending.signal} ${ending.to}`)).size).toBe(4);
});

test.concurrent.each(chooseSeeds(usualSeeds))(
  'gives the app and its clients what Node alone gives them, with the seed %i',
  async (seed) => {
    expect(await findDifferences(seed)).toBe('');
  },
);
