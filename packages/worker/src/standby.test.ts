import type { FromSupervisor } from '@limpet/core';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { standByOnRequest } from './standby.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A worker with three open event streams. */
function startWorker() {
  const listeners: ((message: FromSupervisor) => void)[] = [];
  const cut = vi.fn();
  const response = { req: { method: 'GET' }, _header: 'content-type: text/event-stream', destroy: cut };
  const streams = Array.from({ length: 3 }, () => ({ response, isLingering: false }));
  const webSockets = { planCloses: vi.fn(), cancelCloses: vi.fn() };
  const options = { views: { subscribe() {} }, webSockets, running: { open: () => streams } };
  standByOnRequest({ onMessage: listeners.push.bind(listeners) } as never, { options } as never, {} as never);
  return {
    webSockets,
    send(message: FromSupervisor): void {
      for (const listener of listeners) listener(message);
    },
    countCutsAfter(ms: number): number {
      vi.advanceTimersByTime(ms);
      return cut.mock.calls.length;
    },
  };
}

describe('a worker whose users have moved to a new version', () => {
  const close = { kind: 'close-sockets', spreadMs: 30_000 } as const;

  test('gives each event stream the whole drain time', () => {
    const { send, countCutsAfter } = startWorker();
    send(close);
    expect([29_999, 1].map(countCutsAfter)).toEqual([0, 3]);
  });

  test('cancels its closes at a rollback, so that the next deploy begins anew', () => {
    const { send, countCutsAfter, webSockets } = startWorker();
    send(close);
    send({ kind: 'serve' });
    expect(webSockets.cancelCloses).toHaveBeenCalledOnce();
    expect(countCutsAfter(30_000)).toBe(0);
    send(close);
    expect([29_999, 1].map(countCutsAfter)).toEqual([0, 3]);
  });
});
