import { stat } from 'node:fs';
import type { RequestId } from '@limpet/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RunningRequests } from './admission/running-requests.ts';
import { GracefulStop } from './stop.ts';

/** A worker that has got SIGTERM. The test controls its clock, and its link to the supervisor. */
function signalledWorker(isLinked: boolean, isMember = true) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const unused = null as never;
  const stopper = new GracefulStop(unused, unused, unused);
  const hold = vi.spyOn(stopper.signals, 'hold').mockReturnValue();
  const release = vi.spyOn(stopper.signals, 'release');
  const worker = { isLinked, stopper, release, stop: vi.spyOn(stopper, 'stop').mockResolvedValue() };
  stopper.watch(unused, {
    isSupervised: () => worker.isLinked,
    isMember: () => isMember,
    graceMs: 5_000,
    flush: unused,
  });
  hold.mock.lastCall?.[0]();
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
  expect(worker.release).not.toHaveBeenCalled();
});

test('leaves a signal to the app while the supervisor lives, also if that dies later', () => {
  const worker = signalledWorker(true);
  expect(worker.release).not.toHaveBeenCalled();
  vi.advanceTimersByTime(2_000);
  expect(worker.release).toHaveBeenCalledOnce();
  worker.isLinked = false;
  vi.runAllTimers();
  expect(worker.stop).not.toHaveBeenCalled();
});

test('keeps a signal from the app when the stop of the cluster follows', () => {
  const worker = signalledWorker(true);
  worker.stopper.expect();
  vi.runAllTimers();
  expect(worker.release).not.toHaveBeenCalled();
});

test('gives a signal at once to an app that does not serve yet', () => {
  expect(signalledWorker(true, false).release).toHaveBeenCalledOnce();
});

test('sets no timer for a negative time, of which Node would warn, when it cuts a request', async () => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const timers = vi.spyOn(globalThis, 'setTimeout');
  const output = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  onTestFinished(() => {
    for (const spy of [clock, timers, output]) spy.mockRestore();
  });
  const running = new RunningRequests();
  running.begin({ request: 'a'.repeat(32) as RequestId, response: null, isLingering: false, at: 0 });
  const late = { shut: () => (nowMs = 101), closeAll: async () => {} } as never;
  const stopper = new GracefulStop(late, running, late);
  vi.spyOn(stopper.signals, 'endApp').mockReturnValue();
  await stopper.stop(100);
  expect(output).toHaveBeenCalledWith(expect.stringContaining('1 request was cut'));
  // Other files of this process may have timers running.
  expect(timers.mock.calls.map(([, ms = 1]) => ms).filter((ms) => ms <= 0)).toEqual([0, 0]);
});

test('lets the only worker finish a save that is under way before an app that listens gets its signal', async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const idle = { shut() {}, idle: async () => {}, open: () => [], closeAll: async () => {} } as never;
  const stopper = new GracefulStop(idle, idle, idle);
  vi.spyOn(stopper.signals, 'isAppListening', 'get').mockReturnValue(true);
  let stepsLeft = 300;
  const save = (): void => stat('.', () => --stepsLeft > 0 && save());
  const endApp = vi.spyOn(stopper.signals, 'endApp').mockImplementation(() => expect(stepsLeft).toBe(0));
  save();
  await stopper.stop(5_000, { flushes: true });
  expect(endApp).toHaveBeenCalledOnce();
});
