import { confirmMs } from '@limpet/core';
import { idleTurnMs, Pace } from '@limpet/transport';
import { afterEach, expect, test, vi } from 'vitest';
import { BalancerWatch } from './balancer-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import type { RunningChild } from './running-child.ts';

afterEach(() => void vi.useRealTimers());

test.each([
  ['has had a request lately', true, confirmMs],
  ['has had no request', false, idleTurnMs + confirmMs],
])('suspects a silent balancer of an idle cluster that %s', (_, isServing, afterMs) => {
  vi.useFakeTimers();
  const pace = new Pace();
  pace.setIdle(true);
  const environment = { pace, options: { hangKillMs: 30_000 } } as ProcessEnvironment;
  const watch = new BalancerWatch(environment, { dead: false, pid: process.pid } as RunningChild);
  watch.heard(isServing);
  vi.advanceTimersByTime(afterMs - 1);
  expect(watch.isSuspect).toBe(false);
  vi.advanceTimersByTime(1);
  expect([watch.isSuspect, pace.isIdle]).toEqual([true, false]);
});
