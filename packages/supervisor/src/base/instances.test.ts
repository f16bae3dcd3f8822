import { type NodeId, nodeIdAt } from '@limpet/core';
import { expect, test } from 'vitest';
import { type AppVersion, numberInstances } from './desired-state.ts';

const version = (name: string, ...environment: readonly number[]): AppVersion => ({
  name,
  versionSlot: 0,
  program: null,
  share: 0,
  errorsMax: null,
  nodes: environment.map(nodeIdAt),
});
const moving = { overMs: 0, sinceMs: null, part: 0 };
const main = version('v1', 1, 2);
const next = version('v2', 3, 4);
const inOrder = (desiredState: Partial<Parameters<typeof numberInstances>[0]>, down: readonly string[] = []): string =>
  numberInstances({ versions: [main], rollout: null, drained: [], ...desiredState }, (node: NodeId) =>
    down.includes(node),
  ).join(' ');

test.each([
  ['one version', {}, [], 'n1 n2'],
  ['the first is drained', { drained: [nodeIdAt(1)] }, [], 'n2 n1'],
  ['the first stays down', {}, ['n1'], 'n2 n1'],
  ['a canary beside the main version', { versions: [main, next] }, [], 'n1 n2 n3 n4'],
  ['a deploy', { versions: [main, next], rollout: { from: 'v1', to: 'v2', ...moving } }, [], 'n3 n4 n1 n2'],
  ['a deploy is recalled', { versions: [main, next], rollout: { from: 'v2', to: 'v1', ...moving } }, [], 'n1 n2 n3 n4'],
] as const)('gives exactly one node the instance number 0: %s', (_name, desiredState, down, expected) => {
  expect(inOrder(desiredState as Parameters<typeof inOrder>[0], down)).toBe(expected);
});
