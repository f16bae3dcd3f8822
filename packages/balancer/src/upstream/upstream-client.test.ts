import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../testing/harness.ts';
import { HeaderLines } from '../http/header-lines.ts';
import { Upload } from '../http/request-body.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { ConnectionBudget } from '../limits/concurrency.ts';
import { checkMs } from '../limits/limits.ts';
import { ConnectionPool } from './connection-pool.ts';
import type { Endpoint } from './endpoint.ts';
import { UndiciClient } from './undici-client.ts';
import type { OutgoingRequest } from './upstream-client.ts';

describe.each([
  ['the connection pool', (endpoint: Endpoint) => new ConnectionPool(endpoint, new ConnectionBudget())],
  ['the undici client', (endpoint: Endpoint) => new UndiciClient(endpoint, new ConnectionBudget(), 'shared')],
])('%s', (_, createClient) => {
  /** Sends a POST to a new server, and waits until it arrives. `outcome` gets "whole", or the error's message. */
  async function post(body: OutgoingRequest['body'], timeoutMs: number) {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const origin = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const times = { connectMs: 60_000, idleMs: 60_000 };
    const client = createClient({ origin, socketPath: null, tls: null, ...times, isExternal: true });
    onTestFinished(async () => {
      vi.useRealTimers();
      await client.destroy();
      server.close();
    });
    const outcome: string[] = [];
    const statuses: number[] = [];
    const handler = {
      started() {},
      head: ({ status }: ResponseHead) => statuses.push(status),
      data() {},
      threw() {},
      end: () => outcome.push('whole'),
      failed: ({ message }: Error) => outcome.push(message),
    };
    const head = { method: 'POST', path: '/', host: 'a', lines: HeaderLines.ofList([]) };
    client.send({ head, requestId: null, lastLines: '', body, timeoutMs, handler });
    const socket: Socket = (await once(server, 'connection'))[0];
    await once(socket, 'data');
    return { socket, statuses, outcome };
  }

  test('does not take a response without a length for whole if a write has met its reset', async () => {
    const source = { stream: new PassThrough(), bytesRead: 0, isWhole: false };
    const body = { kind: 'long', prefix: Buffer.from('a'), source, length: 100, bytesMax: 100 } as const;
    const upload = new Upload(body, vi.fn(), vi.fn());
    upload.admit();
    const { socket, outcome } = await post(upload, 0);
    socket.write('HTTP/1.0 200 OK\r\n\r\nhalf');
    socket.resetAndDestroy();
    source.stream.write('b');
    await until(() => outcome.length > 0);
    expect(outcome).toEqual(['the connection has closed']);
  });

  test('does not time a response out early', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const { socket, statuses, outcome } = await post(Buffer.alloc(0), checkMs / 2);
    // An interim response starts the time again. The third comes just before the pool's periodic check.
    for (const count of [1, 2, 3]) {
      socket.write('HTTP/1.1 102 Processing\r\n\r\n');
      await until(() => statuses.length + outcome.length >= count);
      vi.advanceTimersByTime(0.4 * checkMs);
    }
    expect(outcome).toEqual([]);
    vi.advanceTimersByTime(2 * checkMs);
    await until(() => outcome.length > 0);
    expect(outcome).toEqual(['no answer in time']);
  });
});
