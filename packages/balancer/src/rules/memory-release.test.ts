import { expect, test } from 'vitest';
import { MemoryReleaseRule } from './memory-release.ts';

interface Phase {
  readonly seconds: number;
  readonly mb: number;
  readonly open?: number;
  /** The share of a processor that the balancer uses. */
  readonly load?: number;
  /** What a release leaves. */
  readonly leftMb?: number;
}

/** The names of the phases, once for each release. The rule gets a reading every second. */
function listReleases(phases: Readonly<Record<string, Phase>>): readonly string[] {
  const rule = new MemoryReleaseRule();
  const releases: string[] = [];
  let [atMs, cpuMs] = [0, 0];
  for (const [name, { seconds, mb, open = 0, load = 0, leftMb = 80 }] of Object.entries(phases)) {
    let memoryBytes = mb * 2 ** 20;
    for (let second = 0; second < seconds; second += 1) {
      atMs += 1_000;
      cpuMs += 1_000 * load;
      if (!rule.isDue({ atMs, cpuMs, memoryBytes, open })) continue;
      releases.push(name);
      memoryBytes = leftMb * 2 ** 20;
      rule.released(memoryBytes);
    }
  }
  return releases;
}

const start: Phase = { seconds: 60, mb: 80 };
const crowd: Phase = { seconds: 300, mb: 450, open: 5_000 };

test('a balancer that has not grown is left alone', () => {
  expect(listReleases({ start, rest: { seconds: 3_600, mb: 90, open: 20, load: 0.01 } })).toEqual([]);
});

test('memory is released once after a load, and not during it or in a short lull', () => {
  const busy = { seconds: 300, mb: 120, open: 50, load: 0.6 };
  const phases = { start, busy, lull: { seconds: 5, mb: 120 }, again: busy, rest: { seconds: 600, mb: 120 } };
  expect(listReleases(phases)).toEqual(['rest']);
});

test('memory that is still in use is not released again and again', () => {
  expect(listReleases({ start, rest: { seconds: 3_600, mb: 130, leftMb: 125 } })).toEqual(['rest']);
});

test('a stalled crowd causes no release until it has left, even from a busy site', () => {
  expect(listReleases({ start, crowd, after: { seconds: 600, mb: 450, open: 50, load: 0.6 } })).toEqual(['after']);
});

test('a crowd that leaves in steps causes a release for each half', () => {
  const fewer = (open: number): Phase => ({ ...crowd, open, leftMb: 450 });
  const phases = { start, crowd, most: fewer(4_000), half: fewer(2_000), same: fewer(1_900), none: fewer(0) };
  expect(listReleases(phases)).toEqual(['half', 'none']);
});
