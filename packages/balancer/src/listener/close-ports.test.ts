import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { closePorts } from './http-listener.ts';

test('serves the connections that the kernel queued before the port closed, and refuses later ones', async () => {
  // While the clock stands still, the port does not close by its time limit.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => clock.mockRestore());
  const server = createServer((socket) => socket.end('served'));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const visit = (): Promise<string> => once(connect(port, '127.0.0.1'), 'data').then(String, ({ code }) => code);
  const visits = Array.from({ length: 40 }, visit);
  // All clients have called connect, and none is accepted yet.
  await new Promise<void>((resolve) => closePorts([server], resolve));
  const late = visit();
  expect(await Promise.all(visits)).toEqual(visits.map(() => 'served'));
  expect(await late).toBe('ECONNREFUSED');
});
