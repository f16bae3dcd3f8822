import { expect, onTestFinished, test, vi } from 'vitest';
import { GracefulStop } from './stop.ts';

/** A worker that has got SIGTERM. The test controls its clock, and its link to the supervisor. */
function signalledWorker(isLinked: boolean) {
  vi.useFakeTimers();
  const on = vi.spyOn(process, 'on').mockReturnValue(process);
  onTestFinished(() => void vi.useRealTimers());
  const unused = null as never;
  const stopper = new GracefulStop(unused, unused, unused);
  const worker = { isLinked, stop: vi.spyOn(stopper, 'stop').mockResolvedValue() };
  stopper.watch(unused, () => worker.isLinked, 5_000, unused);
  const [, onSignal] = on.mock.calls.find(([signal]) => signal === 'SIGTERM') ?? [];
  on.mockRestore();
  onSignal?.();
  return worker;
}

test('stops at once at a signal without a supervisor', () => {
  expect(signalledWorker(false).stop).toHaveBeenCalledOnce();
});

test('stops at a signal that comes just before the link of a dead supervisor closes', () => {
  const worker = signalledWorker(true);
  expect(worker.stop).not.toHaveBeenCalled();
  worker.isLinked = false;
  vi.runAllTimers();
  expect(worker.stop).toHaveBeenCalledOnce();
});

test('ignores a signal while the supervisor lives, also if that dies later', () => {
  const worker = signalledWorker(true);
  vi.advanceTimersByTime(2_000);
  worker.isLinked = false;
  vi.runAllTimers();
  expect(worker.stop).not.toHaveBeenCalled();
});
