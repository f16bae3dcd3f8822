import { setFlagsFromString } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { expect, onTestFinished, test } from 'vitest';
import { nodeIdAt } from '../base/ids.ts';
import { type View, withUniformShape } from './view.ts';

test('gives views with other members and optional fields one shape, and keeps their content', () => {
  const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
  const common = { term: 1, number: 1, leaving: [], copies: 2, keyId: 1, hashVersion: 1 } as const;
  const plain: View = { ...common, ring: [n1], members: { n1: { id: n1, incarnation: 1 } } };
  const slowStart = { nodes: { n2: 0.5 }, shift: 1 };
  const joined: View = { slowStart, ring: [n2], members: { n2: { id: n2, incarnation: 2, arm: 1 } }, ...common };
  const [one, other] = [withUniformShape(plain), withUniformShape(joined)];
  setFlagsFromString('--allow-natives-syntax');
  const haveSameShape = runInThisContext('(a, b) => %HaveSameMap(a, b)') as (a: unknown, b: unknown) => boolean;
  onTestFinished(() => setFlagsFromString('--no-allow-natives-syntax'));
  expect(haveSameShape(plain, joined)).toBe(false);
  expect([haveSameShape(one, other), haveSameShape(one.members, other.members)]).toEqual([true, true]);
  expect(JSON.parse(JSON.stringify([one, other]))).toEqual([plain, joined]);
});
