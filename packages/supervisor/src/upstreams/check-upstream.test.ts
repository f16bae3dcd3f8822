import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import type { HealthCheck } from '@limpet/core';
import { readOpenFilesMax } from '@limpet/system';
import { trustOf } from '@limpet/transport';
import { afterEach, expect, test } from 'vitest';
import { bodyBytesMax, checkConnection, checkUpstream } from './check-upstream.ts';

const check: HealthCheck = {
  path: '/health',
  status: '200-299',
  body: null,
  everyMs: 2_000,
  timeoutMs: 5_000,
  fall: 3,
  rise: 2,
};
const plain = trustOf({ caFile: null, isVerified: true });
const servers: Server[] = [];

const listen = async (server: Server): Promise<string> => {
  servers.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
};

const serve = (listener: RequestListener): Promise<string> => listen(createServer(listener));

const at = (address: string) => ({ url: `http://${address}`, address, trust: plain });

const ask = (address: string, changed: Partial<HealthCheck> = {}) =>
  checkUpstream({ url: `http://shop.test:${address.split(':')[1]}`, address, trust: plain }, { ...check, ...changed });

afterEach(() => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    server.close();
  }
});

test("sends a check to the address over a new connection, with the upstream's host name", async () => {
  const seen: unknown[] = [];
  const ports = new Set<number | undefined>();
  const address = await serve((req, res) => {
    seen.push([req.method, req.url, req.headers.host]);
    ports.add(req.socket.remotePort);
    res.writeHead(204).end();
  });
  expect([await ask(address), await ask(address)]).toEqual([null, null]);
  const request = ['GET', '/health', `shop.test:${address.split(':')[1]}`];
  expect(seen).toEqual([request, request]);
  expect(ports.size).toBe(2);
});

test('reports an unexpected status, and a body without the text', async () => {
  const address = await serve((req, res) => void res.writeHead(req.url === '/moved' ? 302 : 200).end('all is well'));
  expect(await ask(address, { path: '/moved' })).toEqual({ why: 'status 302', isLate: false });
  expect(await ask(address, { body: 'is well' })).toBeNull();
  expect(await ask(address, { body: 'ready' })).toEqual({
    why: 'status 200 without "ready" in the body',
    isLate: false,
  });
});

test('stops reading an endless body', async () => {
  const address = await serve((_req, res) => {
    const write = (): void => {
      while (!res.destroyed && res.write('x'.repeat(bodyBytesMax / 4)));
      if (!res.destroyed) res.once('drain', write);
    };
    write();
  });
  expect((await ask(address, { body: 'ready' }))?.why).toContain('without "ready"');
});

test('reports a timeout, a refused connection and a closed one', async () => {
  const silent = await serve(() => {});
  expect(await ask(silent, { timeoutMs: 50 })).toEqual({ why: 'no answer within 50 ms', isLate: true });
  const rude = await serve((req) => void req.socket.destroy());
  expect((await ask(rude))?.why).toBe('connection closed without an answer');
  const gone = createServer();
  const address = await listen(gone);
  gone.close();
  await once(gone, 'close');
  expect(await ask(address)).toEqual({ why: 'connection refused', isLate: false });
  expect(await checkConnection(at(address), 1_000)).toEqual({ why: 'connection refused', isLate: false });
  expect(await checkConnection(at(silent), 1_000)).toBeNull();
});

test('does not judge an upstream while its own process has no file descriptor left', async ({ skip }) => {
  skip(readOpenFilesMax() > 100_000, 'the limit of open files is unknown, or too high to reach quickly');
  const address = await serve((_req, res) => void res.end());
  const files: number[] = [];
  try {
    for (;;) files.push(openSync('/dev/null', 'r'));
  } catch {}
  const failure = await checkConnection(at(address), 1_000);
  for (const file of files) closeSync(file);
  expect(failure).toMatchObject({ isUnasked: true });
  expect(await checkConnection(at(address), 1_000)).toBeNull();
});

test('verifies the certificate by name unless that is turned off', async () => {
  const file = (name: string): string =>
    fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));
  const [cert, key] = ['localhost.cert.pem', 'localhost.key.pem'].map((name) => readFileSync(file(name)));
  const address = await listen(createTlsServer({ cert, key }, (_req, res) => void res.end()));
  const port = address.split(':')[1];
  const askAs = (host: string, caFile: string | null, isVerified = true) =>
    checkUpstream({ url: `https://${host}:${port}`, address, trust: trustOf({ caFile, isVerified }) }, check);
  const own = file('localhost.cert.pem');
  expect(await askAs('localhost', own)).toBeNull();
  expect((await askAs('localhost', null))?.why).toMatch(/self-signed|unable to verify/);
  expect((await askAs('shop.test', own))?.why).toMatch(/does not match|altnames/);
  expect(await askAs('shop.test', null, false)).toBeNull();
  const named = { url: `https://localhost:${port}`, address, trust: trustOf({ caFile: own, isVerified: true }) };
  expect(await checkUpstream(named, { ...check, host: 'shop.test' })).toBeNull();
  expect(await checkConnection(named, 5_000)).toBeNull();
  expect((await checkConnection({ ...named, trust: plain }, 5_000))?.why).toContain('self-signed');
});

test('uses the configured host, headers and port', async () => {
  const seen: unknown[] = [];
  const address = await serve((_req, res) => void res.writeHead(500).end());
  const management = await serve((req, res) => {
    seen.push(req.headers);
    res.end();
  });
  const headers = { 'X-Key': 'k', 'User-Agent': 'probe' };
  expect(await ask(address, { host: 'a.example', headers, port: Number(management.split(':')[1]) })).toBeNull();
  expect(seen).toMatchObject([{ host: 'a.example', 'x-key': 'k', 'user-agent': 'probe' }]);
});
