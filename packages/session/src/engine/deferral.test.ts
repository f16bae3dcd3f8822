import { afterEach, expect, test, vi } from 'vitest';

afterEach(() => vi.useRealTimers());

const fake = (): unknown => vi.useFakeTimers({ toFake: ['queueMicrotask', 'setImmediate'] });

test.each([
  ['turned on after Limpet was loaded', () => {}, fake],
  ['on while Limpet was loaded, and are off now', fake, () => vi.useRealTimers()],
])('runs callbacks if fake timers were %s', async (_, before, after) => {
  vi.resetModules();
  const { default: timers } = await import('node:timers');
  const realImmediate = timers.setImmediate;
  before();
  const { queueMicrotask, setImmediate } = await import('./deferral.ts');
  after();
  const callback = vi.fn();
  queueMicrotask(callback);
  setImmediate(callback);
  await new Promise((resolve) => realImmediate(resolve));
  expect(callback).toHaveBeenCalledTimes(2);
});
