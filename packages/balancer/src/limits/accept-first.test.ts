import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { AcceptFirst } from './accept-first.ts';

test('runs what is deferred, in order, after the first turn without a connection', async () => {
  const [acceptFirst, ran] = [new AcceptFirst(), [] as number[]];
  acceptFirst.accepted();
  for (const request of [1, 2]) acceptFirst.defer(() => ran.push(request));
  expect(acceptFirst.isAccepting).toBe(true);
  await nextTurn();
  await nextTurn();
  expect([acceptFirst.isAccepting, ran]).toEqual([false, [1, 2]]);
});

test('defers for many turns while connections keep arriving, but not for ever', async () => {
  const acceptFirst = new AcceptFirst();
  let [turns, hasRun] = [0, false];
  acceptFirst.accepted();
  acceptFirst.defer(() => {
    hasRun = true;
  });
  for (; !hasRun; turns++) {
    acceptFirst.accepted();
    await nextTurn();
  }
  expect(turns).toBeGreaterThan(2);
});
