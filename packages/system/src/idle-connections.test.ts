import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { spareUnsentResponses } from './idle-connections.ts';

const body = Buffer.alloc(24 * 2 ** 20);

/** Closes a server whose response is ended and unread. Returns how many bytes the client then gets. */
async function closeDuringDownload(isSpared: boolean): Promise<number> {
  let response: ServerResponse | undefined;
  const server = createServer({ keepAliveTimeout: 0 }, (_, res) => {
    response = res.end(body);
  });
  if (isSpared) spareUnsentResponses(server, () => response?.writableFinished === false);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const request = get({ port, host: '127.0.0.1', agent: new Agent({ keepAlive: true }) });
  const [incoming] = (await once(request, 'response')) as [IncomingMessage];
  const closed = once(server.close(), 'close');
  let bytes = 0;
  incoming.on('error', () => {});
  incoming.on('data', (piece: Buffer) => {
    bytes += piece.length;
  });
  await Promise.all([closed, new Promise((resolve) => incoming.once('close', resolve))]);
  return bytes;
}

test('lets a server close its connection only when the response is sent', async () => {
  expect(await closeDuringDownload(true)).toBe(body.length);
});

test('is needed, because Node cuts such a response', async () => {
  expect(await closeDuringDownload(false)).toBeLessThan(body.length);
});
