import type { AddressInfo } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { type ClientLimits, clientLimitsDefault } from '@limpet/config';
import { afterEach, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { RawClient, type Rig, type RigOptions, until } from '../rig/rig.ts';

/** The limits of connections and of slow clients where TLS is between them and the balancer. */

let rig: Rig;
const clients: TLSSocket[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const start = async (limits: Partial<ClientLimits>, more: RigOptions['welcome'] = {}): Promise<void> => {
  rig = await startHttp2Rig({ welcome: { clientLimits: { ...clientLimitsDefault, ...limits }, ...more } });
};

interface Client {
  readonly socket: TLSSocket;
  text: string;
  isOpen: boolean;
  isClosed: boolean;
}

function open(): Client {
  const socket = connect({ port: rig.port, host: '127.0.0.1', rejectUnauthorized: false, ALPNProtocols: ['http/1.1'] });
  const client = { socket, text: '', isOpen: false, isClosed: false };
  socket.on('secureConnect', () => {
    client.isOpen = true;
  });
  socket.on('data', (chunk) => {
    client.text += chunk.toString('latin1');
  });
  socket.on('error', () => {});
  socket.on('close', () => {
    client.isClosed = true;
  });
  clients.push(socket);
  return client;
}

test('closes a connection that is silent after the handshake, and keeps those that have sent a request', async () => {
  await start({ firstByteMs: 1_500 });
  const spoken = open();
  spoken.socket.write(request('/spoken'));
  await until(() => spoken.text.includes('GET /spoken'));
  const session = connectHttp2(rig.port);
  expect((await ask(session, { ':path': '/two' })).status).toBe(200);
  const silent = open();
  await until(() => silent.isClosed);
  expect([silent.isOpen, silent.text]).toEqual([true, '']);
  // They were there before it, and so would have been closed before it.
  expect([spoken.isClosed, session.closed]).toEqual([false, false]);
  expect((await ask(session, { ':path': '/again' })).status).toBe(200);
  session.close();
});

test('gives 408 for a slow body, and cuts a response that nobody reads', async () => {
  await start({ bodyRate: 1_000, bodyGraceMs: 200, writeStallMs: 500 });
  const drip = open();
  drip.socket.write(request('/', ['Content-Length: 100000', 'Idempotency-Key: a'], 'POST', 'x'));
  await until(() => drip.isClosed);
  expect(drip.text).toMatch(/^HTTP\/1\.1 408 /);

  const bytes = 64 * 1024 * 1024;
  let isSent = false;
  rig.upstream.script = (got, connection) => {
    connection.send(responseTo(got, 'x'.repeat(bytes)));
    isSent = true;
  };
  const stalled = open();
  stalled.socket.write(request('/large'));
  await until(() => stalled.text.length > 0);
  stalled.socket.pause();
  await until(() => isSent && rig.upstream.open.every((connection) => connection.bytes === ''));
  stalled.socket.resume();
  await until(() => stalled.isClosed);
  expect(stalled.text.length).toBeLessThan(bytes);
});

test('closes connections above the limit before their handshake', async () => {
  await start({ connections: 2 });
  const inside = [open(), open()];
  await until(() => inside.every(({ isOpen }) => isOpen));
  const outside = open();
  await until(() => outside.isClosed);
  expect([outside.isOpen, outside.text]).toEqual([false, '']);
  expect(inside.some(({ isClosed }) => isClosed)).toBe(false);
});

test('counts the connections of the TLS port and the redirect port against one limit', async () => {
  await start({ connections: 2 }, { redirect: { to: 8443 } });
  const { port = 0 } = (rig.cluster.balancer?.redirectAddress ?? {}) as Partial<AddressInfo>;
  const redirected = async (): Promise<RawClient> => {
    const client = new RawClient(port);
    client.methods.push('GET');
    client.send(request('/'));
    await client.finals(1);
    return client;
  };
  const secure = open();
  await until(() => secure.isOpen);
  const plain = await redirected();
  expect(plain.responses.finals.map(({ status }) => status)).toEqual([308]);
  const refused = await redirected();
  await refused.closed();
  expect(refused.responses.finals.map(({ status }) => status)).toEqual([503]);
  const outside = open();
  await until(() => outside.isClosed);
  expect([outside.isOpen, secure.isClosed, plain.isClosed]).toEqual([false, false, false]);
  plain.socket.destroy();
  // The closing is heard of a moment later.
  let next = open();
  await until(() => {
    if (next.isClosed && !next.isOpen) next = open();
    return next.isOpen;
  });
});
