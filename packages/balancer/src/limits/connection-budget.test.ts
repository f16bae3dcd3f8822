import { expect, test } from 'vitest';
import { type BudgetConsumer, ConnectionBudget } from './concurrency.ts';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('limits the connections to one node and to all, and grants another when one closes', async () => {
  const whole = new ConnectionBudget(() => 3);
  const [one, two] = [new ConnectionBudget(() => 2, whole), new ConnectionBudget(() => 2, whole)];
  const open = [one.tryAcquire(), one.tryAcquire()];
  expect(one.tryAcquire()).toBeNull();
  const last = two.tryAcquire();
  expect([two.tryAcquire(), whole.isAwaited]).toEqual([null, false]);
  const waiting = two.acquire(60_000);
  expect([two.isAwaited, whole.isAwaited]).toEqual([true, true]);
  open[0]?.();
  // A second release has no effect.
  open[0]?.();
  expect(await waiting).toBeTypeOf('function');
  expect([two.isAwaited, whole.isAwaited, one.tryAcquire()]).toEqual([false, false, null]);
  last?.();
  expect(one.tryAcquire()).not.toBeNull();
});

test('closes an idle connection for a request that waits', async () => {
  const whole = new ConnectionBudget(() => 2);
  const idle = [whole.tryAcquire(), whole.tryAcquire()];
  const lender: BudgetConsumer = {
    serve: () => {},
    closeIdle: () => {
      const close = idle.shift();
      close?.();
      return close !== undefined;
    },
  };
  const leave = whole.join(lender);
  expect(await new ConnectionBudget(() => 10, whole).acquire(60_000)).not.toBeNull();
  expect(idle).toHaveLength(1);
  leave();
  expect(await whole.acquire(1)).toBeNull();
  await turn();
  expect([idle.length, whole.isAwaited]).toEqual([1, false]);
});

test('leaves the connections to other nodes open when one node is at its limit', async () => {
  const whole = new ConnectionBudget(() => 10);
  const [full, other] = [new ConnectionBudget(() => 1, whole), new ConnectionBudget(() => 1, whole)];
  let closed = 0;
  other.join({ serve: () => {}, closeIdle: () => ++closed > 0 });
  const close = full.tryAcquire();
  const waiting = full.acquire(60_000);
  expect([full.isAwaited, other.isAwaited, closed]).toEqual([true, false, 0]);
  close?.();
  expect(await waiting).toBeTypeOf('function');
});

test('warns once when nearly all connections are taken, and again only after half were free', () => {
  const told: string[] = [];
  const budget = new ConnectionBudget(
    () => 10,
    null,
    (open, max) => told.push(`${open} of ${max}`),
  );
  const open = Array.from({ length: 10 }, () => budget.tryAcquire());
  for (const close of open.splice(0, 3)) close?.();
  open.push(budget.tryAcquire(), budget.tryAcquire());
  expect(told).toEqual(['9 of 10']);
  for (const close of open.splice(0)) close?.();
  for (let at = 0; at < 9; at += 1) budget.tryAcquire();
  expect(told).toEqual(['9 of 10', '9 of 10']);
});
