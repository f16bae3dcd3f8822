import { once } from 'node:events';
import { createServer, type RequestListener, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { keepInTest, openTestProxy, withoutSecure } from './test-proxy.ts';

describe('a redirect of a tested version', () => {
  test.each(['https://127.0.0.1:4000', 'https://localhost:4000', 'http://localhost:8080'])(
    'leads from %s to BASE_URL',
    (origin) => {
      expect(keepInTest(`${origin}/cart?a=1`, 4000, 8080)).toBe('http://127.0.0.1:4000/cart?a=1');
    },
  );

  test.each(['/cart', 'http://localhost:40001/', 'https://id.example/?back=https://127.0.0.1:4000/'])(
    'still leads to %s',
    (location) => {
      expect(keepInTest(location, 4000, 8080)).toBe(location);
    },
  );
});

describe('a cookie of a tested version', () => {
  test('loses Secure, and nothing else', () => {
    expect(withoutSecure('Secure=Secure; secure; HttpOnly')).toBe('Secure=Secure; HttpOnly');
  });

  test.each(['__Host-a=1; Secure', 'a=1; Secure; SameSite=None', 'a=1; Partitioned; Secure'])(
    'stays %s, which a browser would otherwise refuse',
    (cookie) => {
      expect(withoutSecure(cookie)).toBe(cookie);
    },
  );
});

async function startProxy(listener: RequestListener) {
  const app = createServer(listener);
  await once(app.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const { port, traffic, close } = await openTestProxy({ url, isSecure: false, sitePort: 8080 });
  onTestFinished(() => {
    close();
    app.close();
  });
  const get = async (path: string) => {
    const sent = request({ host: '127.0.0.1', port, path, agent: false, maxHeaderSize: 300_000 }).end();
    return (await once(sent, 'response'))[0].resume();
  };
  return { app, port, traffic, get };
}

test.each([
  ['a POST that offers h2c', 'POST', { connection: 'Upgrade', upgrade: 'h2c' }],
  ['a DELETE in chunks', 'DELETE', { 'transfer-encoding': 'chunked' }],
  ['a PUT in chunks that expects 100', 'PUT', { 'transfer-encoding': 'chunked', expect: '100-continue' }],
])('forwards the target and the body of %s', async (_, method, headers) => {
  const { port, traffic } = await startProxy(async (req, res) => res.end(`${req.url} ${await text(req)}`));
  const sent = request({ host: '127.0.0.1', port, method, path: "/find?q=o'b", headers, agent: false }).end('tea');
  expect(await text((await once(sent, 'response'))[0])).toBe("/find?q=o'b tea");
  expect(traffic.describe()).toBe('BASE_URL got 1 request: 1 with status 200');
});

test('forwards a response with 250 KB of headers', async () => {
  const link = 'x'.repeat(250_000);
  const { get } = await startProxy((_req, res) => res.writeHead(200, { link }).end());
  expect((await get('/')).headers.link).toBe(link);
});

describe('the traffic of a test', () => {
  const respondWithPath: RequestListener = ({ url = '', socket }, res) =>
    url === '/cut' ? socket.destroy() : res.writeHead(Number(url.slice(1))).end();

  test('has each status, also that of a WebSocket, and says why a request has got no response', async () => {
    const { app, port, traffic, get } = await startProxy(respondWithPath);
    new WebSocketServer({ server: app, path: '/socket' });
    for (const path of ['/500', '/200', '/200']) await get(path);
    await expect(get('/cut')).rejects.toThrow();
    await once(new WebSocket(`ws://127.0.0.1:${port}/socket`), 'open');
    await once(new WebSocket(`ws://127.0.0.1:${port}/other`), 'error');
    expect(traffic.describe()).toBe(
      'BASE_URL got 6 requests: 1 with status 101, 2 with status 200, 1 with status 400, 1 with status 500, 1 without a response (socket hang up)',
    );
  });

  test('advises single quotes only for a command that has sent no request and does not name BASE_URL', async () => {
    const { traffic, get } = await startProxy(respondWithPath);
    expect(traffic.adviseQuotes('curl -f /')).toEqual([expect.stringContaining('single quotes')]);
    expect(traffic.adviseQuotes('false && curl -f $BASE_URL/')).toEqual([]);
    await get('/200');
    expect(traffic.adviseQuotes('npm test')).toEqual([]);
  });

  test('raises a doubt until a response is no redirect', async () => {
    const { traffic, get } = await startProxy(respondWithPath);
    expect(traffic.describe()).toBe('BASE_URL got no request');
    expect(traffic.findDoubt('v2')).toContain('has sent no request to v2');
    for (const path of ['/302', '/308']) await get(path);
    expect(traffic.findDoubt('v2')).toContain('only with redirects');
    await get('/304');
    expect(traffic.findDoubt('v2')).toBeNull();
  });
});
