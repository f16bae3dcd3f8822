import { connect, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
import { responseTo, type UpstreamConnection } from '../rig/recording-upstream.ts';
import { type Rig, until } from '../rig/rig.ts';
import { ended, handshake, opened, switching } from '../rig/upgrades.ts';

/** WebSockets over TLS: the ends of both halves and the answer to a refused one are TLS's own, not the kernel's. */

let rig: Rig;
let worker: UpstreamConnection | null;
const clients: TLSSocket[] = [];
beforeAll(async () => {
  rig = await startHttp2Rig();
});
beforeEach(() => {
  worker = null;
  rig.upstream.script = (got, connection) => {
    connection.isTunnel = true;
    connection.socket.allowHalfOpen = true;
    connection.send(switching(got));
    worker = connection;
  };
});
afterAll(async () => {
  for (const client of clients) client.destroy();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

/** A client that keeps what comes, and its own half when the other ends. */
function tlsClient(text: string): { readonly socket: TLSSocket; text: string; isClosed: boolean } {
  const options = { host: '127.0.0.1', port: rig.port, rejectUnauthorized: false, ALPNProtocols: ['http/1.1'] };
  const socket = connect({ ...options, allowHalfOpen: true } as typeof options);
  const client = { socket, text: '', isClosed: false };
  clients.push(socket);
  socket.on('data', (chunk) => {
    client.text += chunk.toString('latin1');
  });
  socket.on('error', () => {});
  socket.on('close', () => {
    client.isClosed = true;
  });
  socket.write(text, 'latin1');
  return client;
}

const isRest = (text: string) => (): boolean => worker?.rest === text;

test("a TLS tunnel carries bytes both ways, early ones too, and the worker's after the client has half-closed", async () => {
  const client = tlsClient(`${handshake()}early;`);
  await until(() => client.text === opened);
  const large = '\x00\xff\r\n'.repeat(200_000);
  client.socket.end(large, 'latin1');
  await until(isRest(`early;${large}`));
  await until(() => worker?.socket.readableEnded === true);
  worker?.send(large);
  worker?.socket.end('bye', 'latin1');
  await until(() => client.isClosed);
  expect(client.text === `${opened}${large}bye`).toBe(true);
  await until(() => worker?.isClosed === true);
});

test("a TLS tunnel carries the client's bytes after the worker has half-closed", async () => {
  const client = tlsClient(handshake());
  await until(() => client.text === opened);
  worker?.socket.end('bye', 'latin1');
  await ended(client);
  expect(client.text).toBe(`${opened}bye`);
  client.socket.write('one more', 'latin1');
  await until(isRest('one more'));
  client.socket.end();
  await until(() => client.isClosed && worker?.isClosed === true);
});

test('a TLS tunnel ends at the worker when its client vanishes, and the next client is served', async () => {
  const client = tlsClient(handshake());
  await until(() => client.text === opened);
  if (worker !== null) (worker as UpstreamConnection).socket.allowHalfOpen = false;
  client.socket.destroy();
  await until(() => worker?.isClosed === true);
  const next = tlsClient(handshake());
  await until(() => next.text === opened);
});

test('a refused upgrade over TLS gets its response and is closed, and no byte behind it reaches the worker', async () => {
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, 'no', [], '403 Forbidden'));
  const before = rig.upstream.bytes.length;
  const client = tlsClient(handshake() + request('/smuggled').repeat(1_000));
  await until(() => client.socket.readableEnded);
  expect(client.text).toMatch(/^HTTP\/1\.1 403 Forbidden\r\n[\s\S]*\r\n\r\nno$/);
  client.socket.end();
  await until(() => client.isClosed);
  expect(rig.upstream.bytes.slice(before)).not.toContain('/smuggled');
});
