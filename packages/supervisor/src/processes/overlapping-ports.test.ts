import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, test, vi } from 'vitest';
import { isPortOverlapped } from './bind-port.ts';

vi.mock('@limpet/system', () => ({ platform: { refusesOverlappingPorts: false } }));

test('finds a server on the loopback before a wildcard address is bound, and leaves the port free afterwards', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  expect(isPortOverlapped('0.0.0.0', port)).toBe(true);
  await once(server.close(), 'close');
  expect(isPortOverlapped('0.0.0.0', port)).toBe(false);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  server.close();
});
