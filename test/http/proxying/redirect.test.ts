import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
import { RawClient, type Rig } from '../rig/rig.ts';
import { type ReadResponse, valuesOf } from '../rig/strict-reader.ts';

/** The port that tells clients who speak plain HTTP where TLS is: every request of theirs, and nothing else. */

let rig: Rig;
let port: number;
beforeAll(async () => {
  rig = await startHttp2Rig({ welcome: { redirect: { to: 8443 }, healthPath: '/healthz' } });
  const address = rig.cluster.balancer?.redirectAddress as AddressInfo;
  port = address.port;
});
afterAll(async () => {
  expect(rig.failures).toEqual([]);
  expect(rig.upstream.requests).toEqual([]);
  await rig.close();
});

async function ask(text: string, count = 1): Promise<readonly ReadResponse[]> {
  const client = new RawClient(port);
  for (let at = 0; at < count; at += 1) client.methods.push(text.slice(0, text.indexOf(' ')));
  client.send(text);
  const responses = await client.finals(count);
  client.socket.destroy();
  return responses;
}

const placeOf = (response: ReadResponse | undefined) => [
  response?.status,
  ...valuesOf(response?.fields ?? [], 'location'),
];

describe('the redirect port', () => {
  test.each([
    ['a', '/', 'https://a:8443/'],
    ['a.example:80', '/a//b?c=%2e&d=http://b/', 'https://a.example:8443/a//b?c=%2e&d=http://b/'],
    ['127.0.0.1:8080', '//b/', 'https://127.0.0.1:8443//b/'],
    ['[::1]:80', '/', 'https://[::1]:8443/'],
    ['[::1]', '/', 'https://[::1]:8443/'],
    ['a', 'http://b.example/c', 'https://b.example:8443/c'],
  ])('redirects Host %s and the target %s with 308 to %s', async (host, target, place) => {
    for (const method of ['GET', 'HEAD', 'DELETE']) {
      const [response] = await ask(`${method} ${target} HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
      expect(placeOf(response)).toEqual([308, place]);
    }
  });

  test('redirects a POST and an upgrade with 308, and forwards no body', async () => {
    expect(placeOf((await ask(request('/a', ['Content-Length: 3'], 'POST', 'abc')))[0])).toEqual([
      308,
      'https://a:8443/a',
    ]);
    const lines = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13'];
    const upgrade = [...lines, 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=='];
    expect(placeOf((await ask(request('/ws', upgrade)))[0])).toEqual([308, 'https://a:8443/ws']);
  });

  test('responds to several requests of one connection in order', async () => {
    const responses = await ask(request('/1') + request('/2') + request('/3'), 3);
    expect(responses.map(placeOf)).toEqual([1, 2, 3].map((at) => [308, `https://a:8443/${at}`]));
  });

  test('serves the health path itself, for checkers without TLS', async () => {
    expect(placeOf((await ask(request('/healthz')))[0])).toEqual([200]);
    expect(placeOf((await ask(request('/healthz/a')))[0])).toEqual([308, 'https://a:8443/healthz/a']);
  });

  test('ignores X-Forwarded-Host and similar fields', async () => {
    const lines = ['X-Forwarded-Host: b', 'Forwarded: host=b', 'X-Forwarded-Port: 1', 'X-Original-URL: /b'];
    expect(placeOf((await ask(request('/a', lines)))[0])).toEqual([308, 'https://a:8443/a']);
  });

  test.each([
    ['no Host', 'GET / HTTP/1.1\r\n\r\n'],
    ['no Host in HTTP/1.0', 'GET / HTTP/1.0\r\n\r\n'],
    ['two', 'GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n'],
    ['userinfo', 'GET / HTTP/1.1\r\nHost: a@b\r\n\r\n'],
    ['a path', 'GET / HTTP/1.1\r\nHost: a/b\r\n\r\n'],
    ['a blank', 'GET / HTTP/1.1\r\nHost: a b\r\n\r\n'],
    ['an absolute target with userinfo', 'GET http://a@b/ HTTP/1.1\r\nHost: a\r\n\r\n'],
    ['no HTTP', '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n'],
  ])('responds with 400 and no Location: %s', async (_, text) => {
    expect(placeOf((await ask(text))[0])).toEqual([400]);
  });
});
