import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { until } from '../../testing/harness.ts';
import { SendQueues } from '../connection/send-queues.ts';
import { PipelinedRequest } from '../http1/pipelining.ts';
import { SlowClients } from './slow-clients.ts';

/** Real sockets, and a clock that the test holds: limits are met exactly. */

/** Without the kernel's tables, the result depends only on the test's clock. */
const blind = Object.assign(new SendQueues(), { isUnavailable: true });
const limits = { firstByteMs: 1_000, bodyRate: 100, bodyGraceMs: 500, writeStallMs: 2_000 };
let server: Server;
let client: Socket;
let text = '';

afterEach(() => {
  client.destroy();
  server.close();
});

async function open(to: Server): Promise<Socket> {
  server = to;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const accepted = new Promise<Socket>((resolve) => server.once('connection', resolve));
  client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  client.on('error', () => {});
  return accepted;
}

test('closes a silent connection exactly at its time, and never one that has sent a byte', async () => {
  const slow = new SlowClients(blind);
  const silent = await open(createServer());
  slow.watch(silent, 5_000);
  slow.checkTimeouts(limits, 5_999);
  expect(silent.destroyed).toBe(false);
  slow.checkTimeouts(limits, 6_000);
  expect(silent.destroyed).toBe(true);
  await until(() => slow.size === 0);
  server.close();

  const spoken = await open(createServer());
  slow.watch(spoken, 0);
  spoken.resume();
  client.write('x');
  await until(() => spoken.bytesRead > 0);
  slow.checkTimeouts(limits, 1e9);
  expect(spoken.destroyed).toBe(false);
});

test('watches a connection once, although each ignored upgrade emits it again', async () => {
  const slow = new SlowClients(blind);
  const socket = await open(createServer());
  const listeners = socket.listenerCount('close');
  for (let time = 0; time < 3; time++) slow.watch(socket, 0);
  expect([slow.size, socket.listenerCount('close') - listeners]).toEqual([1, 1]);
  socket.destroy();
  await until(() => slow.size === 0);
});

test('cuts off a client only when it has read nothing for the whole time', async () => {
  const slow = new SlowClients(blind);
  const socket = await open(createServer());
  client.pause();
  slow.watch(socket, 0);
  socket.on('error', () => {});
  client.write('x');
  socket.resume();
  await until(() => socket.bytesRead > 0);
  // More than the kernel buffers on both sides take.
  for (let piece = 0; piece < 64; piece++) socket.write(Buffer.alloc(1024 * 1024));
  const taken = () => {
    const { bytesWritten, writeQueueSize } = (
      socket as unknown as { _handle: { bytesWritten: number; writeQueueSize: number } }
    )._handle;
    return bytesWritten - writeQueueSize;
  };
  await until(() => socket.writableLength > 0);
  let nowMs = 0;
  slow.checkTimeouts(limits, nowMs);
  for (let round = 0; round < 3; round++) {
    const before = taken();
    client.resume();
    await until(() => taken() > before);
    client.pause();
    // Waits until no more bytes arrive.
    let last = -1;
    while (taken() !== last) {
      last = taken();
      for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
    }
    nowMs += limits.writeStallMs - 1;
    slow.checkTimeouts(limits, nowMs);
    expect([socket.destroyed, socket.writableLength > 0]).toEqual([false, true]);
  }
  slow.checkTimeouts(limits, nowMs + limits.writeStallMs - 1);
  expect(socket.destroyed).toBe(false);
  const gone = new Promise((resolve) => client.once('close', resolve));
  slow.checkTimeouts(limits, nowMs + limits.writeStallMs);
  expect(socket.destroyed).toBe(true);
  client.resume();
  await gone;
});

/** A request whose body is awaited, all that was sent of it read. */
async function uploading(
  slow: SlowClients,
  framing = 'Content-Length: 1000000',
): Promise<{ readonly request: IncomingMessage; send(bytes: number, as?: string): Promise<void> }> {
  const http = createHttpServer({ requestTimeout: 0, headersTimeout: 0 });
  const begun = new Promise<PipelinedRequest>((resolve) => {
    http.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const turn = new PipelinedRequest(request, response);
      turn.begin(async () => {});
      request.on('data', (chunk: Buffer) => {
        turn.body.bytesRead += chunk.length;
      });
      resolve(turn);
    });
  });
  const socket = await open(http);
  slow.watch(socket, 0);
  text = '';
  client.on('data', (chunk) => (text += chunk));
  client.write(`POST / HTTP/1.1\r\nHost: a\r\n${framing}\r\n\r\n`);
  const { request, body } = await begun;
  return {
    request,
    async send(bytes, as = 'x'.repeat(bytes)) {
      const target = body.bytesRead + bytes;
      client.write(as);
      await until(() => body.bytesRead === target);
    },
  };
}

test('accepts a body at exactly the minimum rate, and responds with 408 one byte below it', async () => {
  const slow = new SlowClients(blind);
  const { request, send } = await uploading(slow);
  slow.checkTimeouts(limits, 0);
  // Half a second of grace is 50 bytes.
  slow.checkTimeouts(limits, 500);
  for (let nowMs = 600; nowMs <= 3_000; nowMs += 100) {
    await send(10);
    slow.checkTimeouts(limits, nowMs);
  }
  expect([request.destroyed, text]).toEqual([false, '']);
  await send(9);
  slow.checkTimeouts(limits, 3_100);
  await until(() => text !== '');
  expect(text).toMatch(/^HTTP\/1\.1 408 /);
});

test('counts only the content of a body with large chunk extensions', async () => {
  const slow = new SlowClients(blind);
  const { send } = await uploading(slow, 'Transfer-Encoding: chunked');
  slow.checkTimeouts(limits, 0);
  await send(1, `1;${'a'.repeat(10_000)}\r\nx\r\n`);
  slow.checkTimeouts(limits, 510);
  expect(text).toBe('');
  slow.checkTimeouts(limits, 520);
  await until(() => text !== '');
  expect(text).toMatch(/^HTTP\/1\.1 408 /);
});

test('lets a fast body pause for as long as it is ahead, and for half a minute at most', async () => {
  const slow = new SlowClients(blind);
  const { send } = await uploading(slow);
  slow.checkTimeouts(limits, 0);
  await send(100_000);
  slow.checkTimeouts(limits, 1);
  slow.checkTimeouts(limits, 30_001);
  expect(text).toBe('');
  slow.checkTimeouts(limits, 30_011);
  await until(() => text !== '');
  expect(text).toMatch(/^HTTP\/1\.1 408 /);
});

test('counts no time for a body that the balancer has paused', async () => {
  const slow = new SlowClients(blind);
  const { request } = await uploading(slow);
  slow.checkTimeouts(limits, 0);
  request.pause();
  slow.checkTimeouts(limits, 60_000);
  request.resume();
  slow.checkTimeouts(limits, 60_100);
  for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
  expect([request.destroyed, text]).toEqual([false, '']);
});
