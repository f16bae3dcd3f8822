import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { HeaderLines } from '../http/header-lines.ts';
import { acceptWaitMs } from '../limits/limits.ts';
import type { RoutedRequest } from '../state/routed-request.ts';
import { NodeQueue, type QueuedNode, QueueTicket } from './node-queue.ts';

const request = {
  down: {},
  attempts: { prior: null },
  session: null,
  head: { method: 'GET', client: '127.0.0.1 0 http', lines: HeaderLines.ofList([]) },
  receivedMs: 0,
  hasWaited: false,
} as unknown as RoutedRequest;

test('holds a crowd back until the worker has accepted a new connection, as that of a WebSocket', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-queue-'));
  const socketPath = join(folder, 'worker');
  const worker = createServer({ allowHalfOpen: true }).listen(socketPath);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => {
    vi.useRealTimers();
    worker.close();
    rmSync(folder, { recursive: true });
  });
  const node = { endpoint: { socketPath }, pool: { hasIdle: true }, inFlight: 0, tunnels: 0, isCrowded: false };
  const queue = new NodeQueue(node as unknown as QueuedNode, () => 0);
  const begun: string[] = [];
  const enter = (name: string, usesPool: boolean): Promise<void> =>
    new Promise((resolve) => {
      const begin = (): void => {
        begun.push(name);
        queue.markWritten(ticket);
        resolve();
      };
      const ticket: QueueTicket = new QueueTicket({ begin, turnAway: () => {} }, request, usesPool, 0);
      queue.enter(ticket);
    });

  await enter('WebSocket', false);
  await enter('click', true);
  vi.advanceTimersByTime(acceptWaitMs);
  const held = enter('later click', true);
  const [ping] = (await once(worker, 'connection')) as [Socket];
  await once(ping.resume(), 'end');
  expect(begun).toEqual(['WebSocket', 'click']);
  ping.end();
  await held;
  expect(begun).toEqual(['WebSocket', 'click', 'later click']);
});
