import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net';
import { createSecureContext } from 'node:tls';
import { expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../testing/harness.ts';
import { HeaderLines } from '../http/header-lines.ts';
import { ConnectionBudget } from '../limits/concurrency.ts';
import { UndiciClient } from './undici-client.ts';

test('counts the time for a response from the last interim one, as the pool of its own does', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const origin = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const endpoint = { origin, socketPath: null, tls: null, connectMs: 60_000, idleMs: 60_000, isExternal: true };
  const client = new UndiciClient(endpoint, new ConnectionBudget(), 'shared');
  onTestFinished(async () => {
    vi.useRealTimers();
    await client.destroy();
    server.close();
  });
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const seen: (number | string)[] = [];
  client.send({
    head: { method: 'GET', path: '/', host: 'a', lines: HeaderLines.ofList([]) },
    requestId: null,
    lastLines: '',
    body: Buffer.alloc(0),
    timeoutMs: 10_000,
    handler: {
      started() {},
      head: ({ status }) => seen.push(status),
      data() {},
      end() {},
      threw() {},
      failed: ({ message }) => seen.push(message),
    },
  });
  const response: ServerResponse = (await once(server, 'request'))[1];
  for (const count of [1, 2, 3]) {
    vi.advanceTimersByTime(8_000);
    response.writeProcessing();
    await until(() => seen.length >= count);
    expect(seen.at(-1)).toBe(102);
  }
  vi.advanceTimersByTime(10_000);
  await until(() => seen.length > 3);
  expect(seen).toEqual([102, 102, 102, 'no answer in time']);
});

test('connects to a silent https upstream for all requests at once, so that none waits for the timeout of another', async () => {
  const sockets: Socket[] = [];
  const server = createTcpServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const origin = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const tls = { rejectUnauthorized: true, secureContext: createSecureContext(), servername: '' };
  const endpoint = { origin, socketPath: null, tls, connectMs: 600_000, idleMs: 60_000, isExternal: true };
  const client = new UndiciClient(endpoint, new ConnectionBudget(), 'shared');
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy();
    await client.destroy();
    server.close();
  });
  for (let count = 0; count < 20; count += 1)
    client.send({
      head: { method: 'GET', path: '/', host: 'a', lines: HeaderLines.ofList([]) },
      requestId: null,
      lastLines: '',
      body: Buffer.alloc(0),
      timeoutMs: 0,
      handler: { started() {}, head() {}, data() {}, end() {}, threw() {}, failed() {} },
    });
  await expect.poll(() => sockets.length).toBe(20);
});
