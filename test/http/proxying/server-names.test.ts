import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { get, raw } from '../../../packages/balancer/testing/harness.ts';
import { request } from '../rig/duties.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import type { Rig } from '../rig/rig.ts';
import { valuesOf } from '../rig/strict-reader.ts';
import { openTunnel } from '../rig/upgrades.ts';

/** Visitors from outside come through a proxy on 127.0.0.2, whose PROXY header gives them another address. */
const [proxy, visitor] = ['127.0.0.2', '192.0.2.1'];

const warnings: unknown[] = [];
let rig: Rig;
beforeAll(async () => {
  rig = await startHttp2Rig({
    welcome: { serverNames: ['shop.example'], healthPath: '/healthz', trustProxy: [proxy], proxyProtocol: true },
    log: { debug: () => {}, error: () => {}, warn: (...values: unknown[]) => warnings.push(values) },
  });
});
afterAll(async () => {
  expect([rig.failures, warnings]).toEqual([[], []]);
  await rig.close();
});

async function connectFromOutside(): Promise<Socket> {
  const socket = connect({ port: rig.port, host: '127.0.0.1', localAddress: proxy }).on('error', () => {});
  await new Promise((resolve) => socket.write(`PROXY TCP4 ${visitor} 192.0.2.2 1234 443\r\n`, resolve));
  return socket;
}

type Fields = Readonly<Record<string, string>>;

async function visit(protocol: string, host: string, path = '/', fields: Fields = {}): Promise<number> {
  const socket = connectTls({
    socket: await connectFromOutside(),
    ALPNProtocols: [protocol],
    rejectUnauthorized: false,
  });
  try {
    if (protocol === 'h2') {
      const session = connectHttp2(rig.port, { createConnection: () => socket });
      return (await ask(session, { ':authority': host, ':path': path, ...fields })).status;
    }
    const lines = Object.entries({ Host: host, ...fields }).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`GET ${path} HTTP/1.1\r\n${lines.join('')}\r\n`);
    return Number(String(await once(socket, 'data')).slice(9, 12));
  } finally {
    socket.destroy();
  }
}

const seen = (name: string): readonly string[] => valuesOf(rig.upstream.requests.at(-1)?.fields ?? [], name);

describe.skipIf(process.platform !== 'linux')('with --server-names, a visitor', () => {
  describe.each(['h2', 'http/1.1'])('who speaks %s', (protocol) => {
    test.each(['shop.example', 'SHOP.example:443', 'shop.example.'])('reaches the app as %s', async (host) => {
      expect(await visit(protocol, host)).toBe(200);
    });

    test.each(['other.example', 'www.shop.example', 'localhost', '192.0.2.2'])('gets 404 as %s', async (host) => {
      rig.upstream.forget();
      expect(await visit(protocol, host, '/', { 'X-Forwarded-For': '' })).toBe(404);
      expect(rig.upstream.requests).toEqual([]);
    });

    test('gets the health path under any name', async () => {
      expect(await visit(protocol, '192.0.2.2', '/healthz')).toBe(200);
    });

    test('cannot choose X-Real-IP', async () => {
      await visit(protocol, 'shop.example', '/', { 'X-Real-IP': '192.0.2.99' });
      expect(seen('x-real-ip')).toEqual([visitor]);
    });
  });

  test('cannot name another host in a WebSocket handshake or in an absolute target', async () => {
    const key = { 'Sec-WebSocket-Version': '13', 'Sec-WebSocket-Key': 'AAAAAAAAAAAAAAAAAAAAAA==' };
    expect(await visit('http/1.1', 'other.example', '/', { Connection: 'Upgrade', Upgrade: 'websocket', ...key })).toBe(
      404,
    );
    expect(await visit('http/1.1', 'shop.example', 'https://other.example/')).toBe(404);
  });

  test('is not served without TLS', async () => {
    rig.upstream.forget();
    const socket = await connectFromOutside();
    socket.write(get('/').replace('a.example', 'shop.example'));
    await new Promise((resolve) => socket.resume().on('close', resolve));
    expect(rig.upstream.requests).toEqual([]);
  });
});

describe('with --server-names, a program on this machine', () => {
  test('may use any name, with and without TLS', async () => {
    expect(await raw(rig.port, get('/plain'))).toMatchObject({ status: 200, body: 'GET /plain' });
    expect([seen('x-forwarded-proto'), seen('x-real-ip')]).toEqual([['http'], ['127.0.0.1']]);
    const session = connectHttp2(rig.port);
    expect(await ask(session, { ':path': '/secure' })).toMatchObject({ status: 200, body: 'GET /secure' });
    session.destroy();
  });

  test("passes its visitor's address and protocol on, without a warning", async () => {
    await raw(rig.port, get('/', [`X-Forwarded-For: ${visitor}`, 'X-Forwarded-Proto: https', `X-Real-IP: ${visitor}`]));
    expect([seen('x-forwarded-proto'), seen('x-real-ip')]).toEqual([['https'], [visitor]]);
  });

  test('keeps its plain connection through an upload and an ignored upgrade', async () => {
    const client = rig.client();
    const texts = [
      request('/1'),
      request('/2', ['Transfer-Encoding: chunked'], 'POST', '1\r\na\r\n0\r\n\r\n'),
      request('/3', ['Connection: Upgrade', 'Upgrade: h2c']),
      request('/4'),
    ];
    for (const [at, text] of texts.entries()) {
      client.methods.push('GET');
      client.send(text);
      await client.finals(at + 1);
    }
    expect(client.responses.finals.map(({ body }) => body)).toEqual(['GET /1', 'POST /2', 'GET /3', 'GET /4']);
  });

  test('opens a WebSocket without TLS', async () => {
    const { client } = await openTunnel(rig);
    expect(client.text).toMatch(/^HTTP\/1\.1 101 /);
  });
});
