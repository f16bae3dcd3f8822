import { expect, test } from 'vitest';
import { Waiter, WaitingLine } from './waiting-line.ts';

interface Load {
  /** Requests that arrive in each step of 10 ms. The node serves 10 in a step. */
  readonly arrivals: (nowMs: number, servedBefore: number) => number;
  readonly timeoutMs: (id: number) => number;
  readonly keyOf?: (id: number) => string;
}

/** Runs a load for 30 s, and returns the served requests in their order. */
function serve({ arrivals, timeoutMs, keyOf }: Load): readonly { id: number; waitedMs: number }[] {
  const line = new WaitingLine<number>();
  const served: { id: number; waitedMs: number }[] = [];
  let [id, servedBefore] = [0, 0];
  for (let nowMs = 0; nowMs < 30_000; nowMs += 10) {
    for (let count = arrivals(nowMs, servedBefore); count > 0; count--, id++)
      line.add(new Waiter(id, keyOf?.(id) ?? null, nowMs), false, line.size + 1);
    for (const waiter of nowMs % 100 === 0 ? line.list() : []) {
      if (nowMs - waiter.sinceMs <= timeoutMs(waiter.item)) continue;
      line.remove(waiter);
      line.countGivenUp();
    }
    for (servedBefore = 0; servedBefore < 10; servedBefore++) {
      const next = line.next(nowMs);
      if (next === null) break;
      line.remove(next);
      line.countSent();
      served.push({ id: next.item, waitedMs: nowMs - next.sinceMs });
    }
  }
  return served;
}

const forEver = (): number => Number.POSITIVE_INFINITY;
const isAscending = (ids: readonly number[]): boolean => ids.every((id, at) => id > (ids[at - 1] ?? -1));
const quickShare = (served: readonly { waitedMs: number }[]): number =>
  served.filter(({ waitedMs }) => waitedMs < 100).length / served.length;

test.each([300, 2_000, 8_000])('serves %i users who each wait for their last response in order of arrival', (users) => {
  const served = serve({ arrivals: (nowMs, before) => (nowMs === 0 ? users : before), timeoutMs: forEver });
  expect(served).toHaveLength(30_000);
  expect(isAscending(served.map(({ id }) => id))).toBe(true);
});

test.each([500, 3_000])('serves the newest first in an overload whose users give up after %i ms', (ms) => {
  expect(quickShare(serve({ arrivals: () => 15, timeoutMs: () => ms }))).toBeGreaterThan(0.85);
});

test('serves the newest first if the line grows and nobody leaves, as behind a proxy that keeps its connections', () => {
  expect(quickShare(serve({ arrivals: () => 15, timeoutMs: forEver }))).toBeGreaterThan(0.7);
});

test('starves no patient client in an overload of impatient ones', () => {
  const isPatient = (id: number): boolean => id % 20 === 0;
  const served = serve({ arrivals: () => 15, timeoutMs: (id) => (isPatient(id) ? forEver() : 3_000) });
  // Those of the first 15 s.
  expect(served.filter(({ id }) => isPatient(id) && id < 22_500)).toHaveLength(22_500 / 20);
});

test('keeps the order of each session in an overload', () => {
  const sessions = 997;
  const ids = serve({ arrivals: () => 15, timeoutMs: () => 3_000, keyOf: (id) => `${id % sessions}` }).map(
    ({ id }) => id,
  );
  expect(isAscending(ids)).toBe(false);
  for (let session = 0; session < sessions; session++)
    expect(isAscending(ids.filter((id) => id % sessions === session))).toBe(true);
});

test('returns to the order of arrival when an overload has ended', () => {
  const arrivals = (nowMs: number): number => (nowMs < 10_000 ? 15 : nowMs === 20_000 ? 500 : 5);
  const ids = serve({ arrivals, timeoutMs: () => 3_000 }).map(({ id }) => id);
  expect(isAscending(ids.slice(-5_500))).toBe(true);
});

test('lets an urgent request go first', () => {
  const line = new WaitingLine<string>();
  line.add(new Waiter('click', null, 0), false, 1);
  line.add(new Waiter('probe', null, 5), true, 2);
  expect(line.next(10)?.item).toBe('probe');
  expect(line.waitMs(10)).toBe(10);
});

/** The order in which the line serves these, who all come to it before the first is served. */
function orderOf(...waiters: readonly Waiter<string>[]): readonly string[] {
  const line = new WaitingLine<string>();
  for (const waiter of waiters) line.add(waiter, false, line.size + 1);
  const order: string[] = [];
  const nowMs = waiters.at(-1)?.sinceMs ?? 0;
  for (let next = line.next(nowMs); next !== null; next = line.next(nowMs)) {
    order.push(next.item);
    line.remove(next);
  }
  return order;
}

test('counts the wait in the backlog, up to one second', () => {
  const [a, b] = [new Waiter('a', null, 0), new Waiter('b', null, 600)];
  expect(orderOf(a, b, new Waiter('new', null, 1_100, 5_000))).toEqual(['a', 'new', 'b']);
  const late = [new Waiter('brief', null, 300, 200), new Waiter('long', null, 310, 400)];
  expect(orderOf(new Waiter('a', null, 0), ...late)).toEqual(['long', 'a', 'brief']);
});

test('lets no request from the backlog overtake one of its own session', () => {
  const [other, own] = [new Waiter('other', 'x', 0), new Waiter('own', 'y', 10)];
  expect(orderOf(other, own, new Waiter('new', 'y', 20, 500))).toEqual(['other', 'own', 'new']);
});
