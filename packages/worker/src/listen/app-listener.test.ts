import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, type Server as ByteServer, createServer as createByteServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeIdAt } from '@limpet/core';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { ServerInterceptor } from '../http/app-server.ts';
import { presentPeer } from '../http/shared-socket.ts';
import { AppListener } from './app-listener.ts';
import { AppSocketPath, openServer } from './app-socket.ts';
import { readListenArguments } from './listen-arguments.ts';

let sockets = '';
let appSocket: AppSocketPath;
let chosen: Server[] = [];
let notes: string[] = [];
let intercepted = 0;
const servers: ByteServer[] = [];

beforeEach(() => {
  sockets = mkdtempSync(join(tmpdir(), 'limpet-'));
  appSocket = new AppSocketPath({ node: nodeIdAt(2), incarnation: 3, sockets });
  chosen = [];
  notes = [];
  intercepted = 0;
});
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
  rmSync(sockets, { recursive: true });
});

const interceptor: ServerInterceptor = {
  connection: (socket, port) => presentPeer(socket, port),
  request(_req, _res, proceed) {
    intercepted++;
    proceed();
  },
  upgrade: (_req, _socket, proceed) => proceed(),
};

const waiting: (() => void)[] = [];
function listenerFor(port: number | null, graceMs = 20, closed = (): void => {}): AppListener {
  return new AppListener({
    appSocket,
    interceptor,
    port,
    graceMs,
    closed,
    chosen: (server) => {
      chosen.push(server);
      for (const resolve of waiting.splice(0)) resolve();
    },
    report: (text) => notes.push(text),
  });
}
const untilChosen = (count = 1): Promise<void> | void =>
  chosen.length >= count
    ? undefined
    : new Promise<void>((resolve) => waiting.push(resolve)).then(() => untilChosen(count));

function listen<T extends ByteServer>(listener: AppListener, server: T, ...args: unknown[]): T {
  const asked = readListenArguments(args);
  if (asked.kind !== 'port') throw new Error('a port');
  servers.push(server);
  listener.listen(server, asked, args);
  return server;
}
const named = (name: string): Server =>
  createServer((req, res) => res.end(`${name} ${req.socket.remoteAddress} ${req.socket.localPort}`));

async function get(where: { socketPath: string } | { port: number; host?: string }): Promise<string> {
  const sent = request({ ...where, agent: false }).end();
  const [res] = (await once(sent, 'response')) as [IncomingMessage];
  expect(res.headers['keep-alive']).toBeUndefined();
  let body = '';
  for await (const piece of res.setEncoding('utf8')) body += piece;
  return body;
}

test('gives the server of the public port the node’s socket at once, and reports the requested address', async () => {
  const server = listen(listenerFor(3000), named('app'), '3000');
  expect(server.listening).toBe(true);
  expect(server.address()).toEqual({ address: '::', family: 'IPv6', port: 3000 });
  await once(server, 'listening');
  expect(statSync(appSocket.path).mode & 0o777).toBe(0o600);
  expect(await get({ socketPath: appSocket.path })).toBe('app 127.0.0.1 3000');
  expect(chosen).toEqual([server]);
  expect(intercepted).toBe(1);
});

test('lets the app check that its port is free, with a server that it closes at once', async () => {
  const listener = listenerFor(3000);
  const probe = createByteServer().once('listening', () => probe.close());
  await once(listen(listener, probe, 3000, '127.0.0.1'), 'close');
  const server = listen(listener, named('app'), 3000);
  await untilChosen();
  expect(chosen).toEqual([server]);
});

test('moves a metrics server to loopback when the public port comes second', async () => {
  const listener = listenerFor(3000, 10_000);
  const metrics = listen(listener, named('metrics'), 9464, '0.0.0.0');
  await once(metrics, 'listening');
  const app = listen(listener, named('app'), { port: 3000, host: '127.0.0.1' });
  await untilChosen();
  expect(chosen).toEqual([app]);
  expect(await get({ socketPath: appSocket.path })).toMatch(/^app /);
  const { address, port } = metrics.address() as AddressInfo;
  expect(address).toBe('127.0.0.1');
  expect(await get({ port, host: '127.0.0.1' })).toMatch(/^metrics /);
  expect(notes).toEqual([`port 9464 of the app is 127.0.0.1:${port} in this worker`]);
});

test('chooses the first server after the grace when none asks for the public port', async () => {
  const listener = listenerFor(8080);
  const first = listen(listener, named('first'), 3000, () => {});
  const second = listen(listener, named('second'), 3001);
  await untilChosen();
  expect(chosen).toEqual([first]);
  expect(await get({ socketPath: appSocket.path })).toMatch(/^first .* 3000$/);
  expect(await get({ port: (second.address() as AddressInfo).port, host: '127.0.0.1' })).toMatch(/^second /);
});

test('switches to the server on the public port if it listens after another server was chosen', async () => {
  const listener = listenerFor(8080, 1);
  const metrics = listen(listener, named('metrics'), 9464);
  await untilChosen();
  const app = listen(listener, named('app'), 8080);
  await untilChosen(2);
  expect(chosen).toEqual([metrics, app]);
  expect(await get({ socketPath: appSocket.path })).toMatch(/^app /);
  expect(await get({ port: (metrics.address() as AddressInfo).port, host: '127.0.0.1' })).toMatch(/^metrics /);
});

test('lets a second server listen on the same port, and sends requests to the first', async () => {
  const listener = listenerFor(3000);
  listen(listener, named('one'), { port: 3000, host: '::1' });
  const two = listen(listener, named('two'), { port: 3000, host: '127.0.0.1' });
  await once(two, 'listening');
  expect(two.address()).toEqual({ address: '127.0.0.1', family: 'IPv4', port: 3000 });
  await untilChosen();
  expect(await get({ socketPath: appSocket.path })).toMatch(/^one /);
  two.close();
  await once(two, 'close');
  expect(await get({ socketPath: appSocket.path })).toMatch(/^one /);
});

test('feeds a lone server on port 0 from the node’s socket, and refuses requests on its own port', async () => {
  const server = listen(listenerFor(8080, 5), named('zero'), 0);
  await untilChosen();
  const { port } = server.address() as AddressInfo;
  expect(await get({ socketPath: appSocket.path })).toBe(`zero 127.0.0.1 ${port}`);
  await expect(get({ port })).rejects.toThrow();
  expect(intercepted).toBe(1);
});

test('leaves a server on port 0 beside the app alone', async () => {
  const listener = listenerFor(8080, 5);
  const app = listen(listener, named('app'), 8080);
  const own = listen(listener, named('own'), 0, '127.0.0.1');
  await Promise.all([untilChosen(), once(own, 'listening')]);
  expect(chosen).toEqual([app]);
  expect(await get({ port: (own.address() as AddressInfo).port, host: '127.0.0.1' })).toMatch(/^own /);
  expect(intercepted).toBe(0);
});

test('moves a plain TCP server to a free loopback port', async () => {
  const server = listen(listenerFor(8080), createByteServer(), 7000, '0.0.0.0', () => {});
  await once(server, 'listening');
  const { address, port } = server.address() as AddressInfo;
  expect(address).toBe('127.0.0.1');
  expect(port).not.toBe(7000);
  expect(notes).toEqual([`port 7000 of the app is 127.0.0.1:${port} in this worker`]);
});

test('tells a check of the public port that it has got that port, until the site has it', async () => {
  const [listener, check] = [listenerFor(8080), createByteServer()];
  await once(listen(listener, check, 8080, '0.0.0.0'), 'listening');
  expect([check.address(), notes, chosen]).toEqual([{ address: '0.0.0.0', family: 'IPv4', port: 8080 }, [], []]);
  check.close();
  listen(listener, named('site'), 8080);
  await once(listen(listener, check, 8080, '127.0.0.1'), 'listening');
  expect(check.address()).not.toMatchObject({ port: 8080 });
});

test('keeps the timeouts of idle connections and heads at 0, and lets the app set that of a request', async () => {
  const server = listen(listenerFor(3000), named('app'), 3000);
  await once(server, 'listening');
  server.keepAliveTimeout = 5_000;
  server.setTimeout(10);
  server.requestTimeout = 1;
  // The app reads its own value back, and Node reads 0 from the next tick on.
  expect(server.keepAliveTimeout).toBe(5_000);
  await new Promise((resolve) => process.nextTick(resolve));
  expect([server.keepAliveTimeout, server.timeout, server.requestTimeout, server.headersTimeout]).toEqual([
    0, 10, 0, 0,
  ]);
});

test('reports a closed server only if the app has opened no other', async () => {
  let reports = 0;
  const listener = listenerFor(3000, 20, () => reports++);
  const close = (server: Server): void => {
    listener.closing(server);
    server.close();
  };
  const first = listen(listener, named('first'), 3000);
  await once(first, 'listening');
  await get({ socketPath: appSocket.path });
  close(first);
  const second = listen(listener, named('second'), 3000);
  await once(second, 'listening');
  expect(await get({ socketPath: appSocket.path })).toMatch(/^second /);
  // Timers of one length fire in order, so the check of the first server precedes this one.
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(reports).toBe(0);
  close(second);
  await vi.waitFor(() => expect(reports).toBe(1));
});

test('chooses the new server when the app closes one and opens another', async () => {
  const listener = listenerFor(3000);
  const first = listen(listener, named('first'), 3000);
  await once(first, 'listening');
  first.close();
  await once(first, 'close');
  expect(existsSync(appSocket.path)).toBe(true);
  await expect(get({ socketPath: appSocket.path })).rejects.toThrow('ECONNREFUSED');
  await once(listen(listener, named('second'), 3000), 'listening');
  expect(await get({ socketPath: appSocket.path })).toMatch(/^second /);
});

test('serves as before when a closed server listens again', async () => {
  const listener = listenerFor(3000);
  const server = listen(listener, named('first'), 3000);
  for (let time = 0; time < 3; time += 1) {
    if (time > 0) listen(listener, server, 3000);
    await once(server, 'listening');
    expect(await get({ socketPath: appSocket.path })).toMatch(/^first /);
    // Admission removes the internal headers, so a second interceptor would reject the request.
    expect(intercepted).toBe(time + 1);
    server.close();
    await once(server, 'close');
  }
});

test('keeps repeated accept errors from the process', async () => {
  const server = await openServer({ path: appSocket.makePrivate() }, () => {});
  servers.push(server);
  for (let time = 0; time < 2; time++) expect(server.emit('error', new Error('accept EMFILE'))).toBe(true);
});

test("serves on each of the node's sockets, and lets the server's close wait for their requests", async () => {
  const listener = listenerFor(3000);
  const server = listen(listener, named('site'), 3000);
  await untilChosen();
  const paths = appSocket.furtherPaths;
  expect(await Promise.all(paths.map((socketPath) => get({ socketPath })))).toEqual(
    paths.map(() => 'site 127.0.0.1 3000'),
  );
  const arrived = once(server.removeAllListeners('request'), 'request');
  const body = get({ socketPath: paths.at(-1) ?? '' });
  const [, response] = (await arrived) as [IncomingMessage, ServerResponse];
  const onClosed = vi.fn();
  listener.closing(server.close(onClosed));
  await new Promise(setImmediate);
  expect([paths.filter(existsSync), onClosed.mock.calls]).toEqual([[], []]);
  response.end('last');
  await once(server, 'close');
  expect(await body).toBe('last');
});
