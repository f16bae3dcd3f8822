import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { WorkerRequestContext } from '@limpet/session';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { Gate } from '../admission/gate.ts';
import { WebSockets } from './websockets.ts';

let server: Server | null = null;
afterEach(() => {
  server?.closeAllConnections();
  server?.close();
});

/** A WebSocket server whose connections are followed as those of a worker are. */
async function serve(onConnection: (socket: WebSocket) => void): Promise<{ url: string; webSockets: WebSockets }> {
  const webSockets = new WebSockets();
  server = createServer();
  const sockets = new WebSocketServer({ noServer: true });
  server.on('upgrade', (req, socket: Socket, early) => {
    const gate = new Gate(socket);
    gate.begin({
      ...({ participant: null } as WorkerRequestContext),
      response: null,
      lines: () => '',
      chunkWaitMs: 1_000,
      upgrade: {
        headPassed: () => {},
        upgraded: (head) => webSockets.watch(socket, head),
      },
    });
    sockets.handleUpgrade(req, socket, early, onConnection);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`, webSockets };
}

async function open(url: string): Promise<{ socket: WebSocket; closed: Promise<number>; received: string[] }> {
  const socket = new WebSocket(url);
  const received: string[] = [];
  socket.on('message', (data) => received.push(String(data)));
  const closed = new Promise<number>((resolve) => socket.once('close', resolve));
  await once(socket, 'open');
  return { socket, closed, received };
}

test('sends 1001 to the client and to the app, which ends the connection', async () => {
  const codes: number[] = [];
  const { url, webSockets } = await serve((socket) => socket.on('close', (code) => codes.push(code)));
  const { closed } = await open(url);
  expect(webSockets.size).toBe(1);
  await webSockets.closeAll(0);
  expect(await closed).toBe(1001);
  expect(codes).toEqual([1001]);
  expect(webSockets.size).toBe(0);
});

test('delivers every message whole that a busy app has sent before the close', async () => {
  const texts = Array.from({ length: 40 }, (_, i) => String(i).padEnd(100_000, 'x'));
  const { url, webSockets } = await serve((socket) => {
    for (const text of texts) socket.send(text);
    // A frame after the close frame would be a protocol error at the client.
    socket.on('close', () => socket.send('late', () => {}));
  });
  const { closed, received, socket } = await open(url);
  const errors: unknown[] = [];
  socket.on('error', (error) => errors.push(error));
  await webSockets.closeAll(0);
  expect(await closed).toBe(1001);
  expect(received).toEqual(texts);
  expect(errors).toEqual([]);
});

test('closes several WebSockets one after the other over the given time', async () => {
  const { url, webSockets } = await serve(() => {});
  const clients = [await open(url), await open(url), await open(url)];
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const closing = webSockets.closeAll(300);
  for (const [at, { closed }] of clients.entries()) {
    vi.advanceTimersByTime(at === 0 ? 99 : 100);
    expect(await closed).toBe(1001);
    expect(clients.filter(({ socket }) => socket.readyState === WebSocket.OPEN)).toEqual(clients.slice(at + 1));
  }
  await closing;
});

test('cancels planned closes, but not those that a drain waits for', async () => {
  const { url, webSockets } = await serve((socket) => socket.on('message', (data) => socket.send(data)));
  const { socket, closed } = await open(url);
  webSockets.planCloses(0);
  webSockets.cancelCloses();
  await sleep(20);
  socket.send('still open');
  expect(String(await Promise.race([once(socket, 'message'), closed]))).toContain('still open');

  webSockets.planCloses(0);
  const drained = webSockets.closeAll(60_000);
  webSockets.cancelCloses();
  await drained;
  expect(await closed).toBe(1001);
});

test('cuts the connection of a client that does not answer the close', async () => {
  const { url, webSockets } = await serve(() => {});
  const { socket } = await open(url);
  // The client neither reads nor replies.
  (socket as unknown as { _socket: Socket })._socket.pause();
  await webSockets.closeAll(0);
  expect(webSockets.size).toBe(0);
});

test('does not count a refused upgrade as a WebSocket', async () => {
  const { url, webSockets } = await serve(() => {});
  server?.removeAllListeners('upgrade');
  server?.on('upgrade', (_, socket: Socket) => {
    webSockets.watch(socket, Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'));
    socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
  });
  const socket = new WebSocket(url);
  await once(socket, 'error');
  expect(webSockets.size).toBe(0);
});
