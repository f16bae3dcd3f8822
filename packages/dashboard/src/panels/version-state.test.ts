import type { Status } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { nodeOf, snapshotOf, versionOf } from '../../testing/snapshots.ts';
import { describeOutcomes, describeShare, describeVersion, mayRecall } from './version-state.ts';

const { status } = snapshotOf([nodeOf('n1')]);
const tried = [versionOf('v1', ['n1']), versionOf('v2', [], { share: 0 })];
const started = [versionOf('v2', ['n2']), versionOf('v1', [], { share: 0 })];
const ended = 'ended, and starts again if v2 is recalled';

const recallable = (now: Status): readonly string[] =>
  now.versions.filter((version) => mayRecall(version, now)).map(({ name }) => name);

test.each([
  ['trial', tried, ['main, on n1', 'on trial']],
  ['stop', tried, ['finishing its requests, on n1', 'starts when v1 has ended']],
  ['start', started, ['starting, on n2', ended]],
  ['watch', started, ['monitored for errors, on n2', ended]],
] as const)('describes the deploy of one node at the stage %s, and offers its recall', (stage, versions, states) => {
  const now = { ...status, versions, rollout: { from: 'v1', to: 'v2', moved: 0, stage } };
  expect(versions.map((version) => describeVersion(version, now))).toEqual(states);
  expect(recallable(now)).toEqual(['v2']);
});

test('offers no recall of a rollback', () => {
  const rollout = { from: 'v2', to: 'v1', moved: 0, stage: 'stop' } as const;
  expect(recallable({ ...status, versions: started, rollout, lastRecall: { version: 'v2', why: '', at: 0 } })).toEqual(
    [],
  );
});

test('says that the old version serves while its users move', () => {
  const now = { ...status, versions: tried, rollout: { from: 'v1', to: 'v2', moved: 0 } };
  expect(describeVersion(versionOf('v1', ['n1']), now)).toBe('serves until its users have moved to v2, on n1');
});

test('gives the time of a recall, and a later deploy before it', () => {
  const recalled = { ...status, lastRecall: { version: 'v2', why: 'as requested', at: 2_000 } };
  const recall = expect.stringMatching(/^v2 was recalled at \d.* \(as requested\)/);
  expect(describeOutcomes({ ...recalled, lastDeploy: { version: 'v1', at: 1_000 } })).toEqual([recall]);
  expect(describeOutcomes({ ...recalled, lastDeploy: { version: 'v3', at: 3_000 } })).toEqual([
    expect.stringMatching(/^v3 was deployed at \d/),
    recall,
  ]);
});

test('gives the share of a canary that does not serve to the main version', () => {
  const versions = [versionOf('v1', ['n1']), versionOf('v2', ['n2'], { share: 50 })];
  expect(versions.map((version) => describeShare(version, versions))).toEqual(['50 %', '50 %']);
  expect(versions.map((version) => describeShare(version, versions.slice(0, 1)))).toEqual([
    '100 %',
    '0 % (50 % not served)',
  ]);
});
