import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { afterInput, InputTimeout } from './input-timeout.ts';

async function connectedPair(): Promise<readonly [Socket, Socket]> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const sender = connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', noDelay: true });
  const [[receiver]] = await Promise.all([once(server, 'connection'), once(sender, 'connect')]);
  server.close();
  onTestFinished(() => {
    for (const socket of [sender, receiver]) socket.destroy();
  });
  return [sender, receiver];
}

const stall = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const settle = (): Promise<void> => new Promise((resolve) => afterInput(resolve));

test.each(['clear', 'refresh'] as const)('lets what has arrived during a stall %s the timeout', async (method) => {
  const [sender, receiver] = await connectedPair();
  const events: string[] = [];
  const timeout = new InputTimeout(() => events.push('timeout'), 50);
  setTimeout(() => events.push('plain timer'), 50);
  const read = new Promise((resolve) =>
    receiver.once('data', () => {
      events.push('input');
      timeout[method]();
      setImmediate(() => resolve(timeout.clear()));
    }),
  );
  setImmediate(() => {
    sender.write('reply');
    stall(100);
  });
  await read;
  await settle();
  expect(events).toEqual(['plain timer', 'input']);
});

test('fires when nothing arrives, and again after a refresh', async () => {
  let calls = 0;
  const timeout = new InputTimeout(() => {
    calls += 1;
    if (calls === 1) timeout.refresh();
  }, 1);
  await expect.poll(() => calls).toBe(2);
});

test('afterInput waits for what arrives while another socket is read', async () => {
  const [[first, firstEnd], [second, secondEnd]] = [await connectedPair(), await connectedPair()];
  secondEnd.resume();
  first.write('go');
  await once(firstEnd, 'data');
  second.write('late');
  stall(20);
  await settle();
  expect(secondEnd.bytesRead).toBe(4);
});

test.each([30, 365])('waits %i days, which no timer of Node can, and as long again after a refresh', (days) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [act, ms] = [vi.fn(), days * 86_400_000];
  const timeout = new InputTimeout(act, ms);
  vi.advanceTimersByTime(ms - 1);
  timeout.refresh();
  vi.advanceTimersByTime(ms - 1);
  expect(act).not.toHaveBeenCalled();
  vi.advanceTimersByTime(100);
  expect(act).toHaveBeenCalledOnce();
});
