import { expect, test } from 'vitest';
import { SpareCapacity, startWaitMsMax } from './spare-capacity.ts';

const reportMs = 200;
const usual = { isBusy: true, isSteady: false, isOverloaded: false };

interface Situation {
  readonly waitMs?: number;
  /** The idle processors of the machine, and those that each of the two workers uses. */
  readonly idle?: number;
  readonly cpu?: number;
  readonly isBusy?: boolean;
  readonly isSteady?: boolean;
  readonly isOverloaded?: boolean;
}

/** Two workers, in a cluster that may use two processors. `pass` lets time go by, and returns the time. */
function startCluster(): { readonly spareCapacity: SpareCapacity; pass(ms: number, situation: Situation): number } {
  let [nowMs, idleMs, cpuMs] = [0, 0, 0];
  const spareCapacity = new SpareCapacity({ processors: 2, readIdleMs: () => idleMs });
  const pass = (ms: number, { waitMs = 1, idle = 0.2, cpu = 0.5, ...condition }: Situation) => {
    for (let passedMs = 0; passedMs < ms; passedMs += reportMs) {
      [nowMs, idleMs, cpuMs] = [nowMs + reportMs, idleMs + idle * reportMs, cpuMs + cpu * reportMs];
      for (const node of ['n1', 'n2'])
        spareCapacity.record(node, { cpuMs, waitMs, memoryBytes: 0, loopLagMs: 0 }, { ...usual, ...condition }, nowMs);
      spareCapacity.measureSpare(nowMs);
    }
    return nowMs;
  };
  return { spareCapacity, pass };
}

test('starts a worker after a death when requests wait no longer than usual again', () => {
  const { spareCapacity, pass } = startCluster();
  const diedAtMs = pass(10_000, { isSteady: true });
  // The reports do not show the effect of the death yet.
  expect(spareCapacity.allowsStart('death', diedAtMs, pass(200, {}))).toBe(false);
  expect(spareCapacity.allowsStart('death', diedAtMs, pass(3_000, { waitMs: 9 }))).toBe(false);
  expect(spareCapacity.allowsStart('death', diedAtMs, pass(200, {}))).toBe(true);
});

test('starts the next worker of a deploy at once, unless the last start has made requests wait', () => {
  const { spareCapacity, pass } = startCluster();
  const sinceMs = pass(10_000, { isSteady: true });
  expect(spareCapacity.allowsStart('queued', sinceMs, sinceMs)).toBe(true);
  expect(spareCapacity.allowsStart('queued', sinceMs, pass(200, { waitMs: 9 }))).toBe(false);
});

test.each<[string, number, Situation]>([
  ['processors are idle', 200, { idle: 1 }],
  ['other programs leave an overloaded cluster little of the machine', 200, { idle: 0, cpu: 0.3, isOverloaded: true }],
  ['few requests come', 200, { isBusy: false }],
  ['it has waited long enough', startWaitMsMax, {}],
])('starts a worker although requests wait, if %s', (_, ms, situation) => {
  const { spareCapacity, pass } = startCluster();
  const diedAtMs = pass(10_000, { isSteady: true });
  expect(spareCapacity.allowsStart('death', diedAtMs, pass(ms, { waitMs: 50, ...situation }))).toBe(true);
});

test('starts no worker early for an overloaded cluster that fills the machine itself', () => {
  const { spareCapacity, pass } = startCluster();
  const diedAtMs = pass(10_000, { isSteady: true });
  const nowMs = pass(2_000, { waitMs: 50, idle: 0, cpu: 0.6, isOverloaded: true });
  expect(spareCapacity.allowsStart('death', diedAtMs, nowMs)).toBe(false);
});

test('compares the wait with that of the last steady time, so an app with slow pages is calm', () => {
  const { spareCapacity, pass } = startCluster();
  pass(10_000, { waitMs: 20, isSteady: true });
  pass(1_000, { waitMs: 25 });
  expect(spareCapacity.isCalm).toBe(true);
  pass(60_000, { waitMs: 40 });
  expect(spareCapacity.isCalm).toBe(false);
});

test('counts no idle processor that the quota of a container keeps from the cluster', () => {
  const { spareCapacity, pass } = startCluster();
  expect(spareCapacity.measureSpare(pass(1_000, { idle: 60, cpu: 0.9 }))).toBeCloseTo(0.2);
  spareCapacity.forget('n2');
  expect(spareCapacity.measureSpare(1_000)).toBeCloseTo(1.1);
});

test('does not take the idle time of the last night for spare processors', () => {
  let idleMs = 0;
  const spareCapacity = new SpareCapacity({ processors: 2, readIdleMs: () => idleMs });
  spareCapacity.measureSpare(0);
  idleMs = 7_000_000;
  expect(spareCapacity.measureSpare(3_600_000)).toBe(0);
});
