import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeIdAt } from '@limpet/core';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type DesiredState, initialDesiredState, versionAt } from '../base/desired-state.ts';
import { readDesiredState, toStoredVersion, writeDesiredState } from './desired-state-file.ts';

let folder = '';
const path = () => join(folder, 'wishes.json');
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-wishes-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const program = { file: '/app/new.js', nodeArgs: ['--enable-source-maps'] };
const v2 = {
  name: 'v2',
  versionSlot: 7,
  program,
  nodes: [nodeIdAt(3)],
  share: 5,
  errorsMax: 1,
  isErrorsDefault: true as const,
};

test('gives a later supervisor the state that was stored', () => {
  const desired: DesiredState = {
    versions: [initialDesiredState(2, null).versions[0], { ...v2, kept: { untilMs: 5, versionSlots: [3] } }],
    rollout: { kind: 'move', from: 'v1', to: 'v2', overMs: 1_000, sinceMs: null, part: 0 },
    weights: { n1: 2.5 },
    drained: [nodeIdAt(2)],
    restarts: [{ node: nodeIdAt(1), incarnation: 4 }],
    lastVersionSlot: 7,
    recalls: { v3: 1_000 },
  };
  writeDesiredState(path(), desired, expect.unreachable);
  expect(JSON.parse(readFileSync(path(), 'utf8'))).toMatchObject({
    versions: [{ arm: 0 }, { arm: 7, kept: { arms: [3] } }],
    lastArm: 7,
  });
  expect(readDesiredState(path())).toEqual(desired);
  expect(versionAt(desired, nodeIdAt(3)).name).toBe('v2');
  expect(versionAt(desired, nodeIdAt(9)).name).toBe('v1');
});

test("keeps only the main version's number after a full stop, because its sessions may come back", () => {
  const before = {
    ...initialDesiredState(2, null),
    versions: [v2, initialDesiredState(2, null).versions[0]],
    lastVersionSlot: 9,
    recalls: { v3: 1_000 },
  } as DesiredState;
  const { versions, lastVersionSlot, drained, recalls } = initialDesiredState(4, before);
  expect(versions).toMatchObject([{ name: 'v1', versionSlot: 7, program: null, nodes: ['n1', 'n2', 'n3', 'n4'] }]);
  expect([lastVersionSlot, drained, recalls]).toEqual([9, [], { v3: 1_000 }]);
});

test('ignores a damaged file and impossible values', () => {
  expect(readDesiredState(path())).toBeNull();
  writeDesiredState(path(), initialDesiredState(2, null), expect.unreachable);
  const good = JSON.parse(readFileSync(path(), 'utf8'));
  const reading = (change: object) => {
    writeFileSync(path(), JSON.stringify({ ...good, ...change }));
    return readDesiredState(path());
  };
  for (const versions of [
    [],
    'v1',
    [{ ...toStoredVersion(v2), arm: 16 }],
    [{ ...toStoredVersion(v2), name: '../v2' }],
  ]) {
    expect(reading({ versions })).toBeNull();
  }
  expect(reading({ weights: { n1: -1, 'n 2': 3 }, rollout: { from: 'v1', to: 'v9' }, drained: ['two'] })).toMatchObject(
    {
      weights: {},
      rollout: null,
      drained: [],
    },
  );
});

test.each([
  [
    { stage: 'stop', isRollback: true },
    { kind: 'stop-first', stage: 'stop', isRollback: true },
  ],
  // As earlier releases have stored the deploy of a single node, and its rollback.
  [{ watchMs: 10_000 }, { kind: 'changeover', isRollback: false }],
  [{ watchMs: null }, { kind: 'changeover', isRollback: true }],
])('reads a rollout with %j as %j, and writes it so that it reads the same', (marks, read) => {
  const initial = initialDesiredState(1, null);
  const course = { from: 'v1', to: 'v2', overMs: 0, sinceMs: null, part: 0 };
  const rollout = { ...course, ...marks };
  writeFileSync(
    path(),
    JSON.stringify({ ...initial, versions: [...initial.versions, v2].map(toStoredVersion), rollout }),
  );
  const desired = readDesiredState(path()) ?? expect.unreachable();
  expect(desired.rollout).toEqual({ ...course, ...read });
  writeDesiredState(path(), desired, expect.unreachable);
  expect(readDesiredState(path())).toEqual(desired);
});

test('warns if the file cannot be written', () => {
  const troubles: string[] = [];
  writeDesiredState(join(folder, 'none', 'wishes.json'), initialDesiredState(1, null), (why) => troubles.push(why));
  expect(troubles).toEqual([expect.stringMatching(/cannot be saved.*ENOENT/)]);
});
