import { nodeIdAt } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { get, raw, TestCluster } from '../../testing/harness.ts';

const n1 = nodeIdAt(1);
let cluster: TestCluster;
afterEach(() => cluster.close());

const namesOf = (rawHeaders: readonly string[]) =>
  rawHeaders.filter((_, at) => at % 2 === 0).map((n) => n.toLowerCase());

describe('plain path', () => {
  test('forwards an odd path and query byte for byte', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const path = '//evil.com/%2e%2e/a//b/../c;x=1?q=%20+&&a[]=\u00e9';
    // llhttp takes no raw 8-bit bytes in a target, so this one goes without.
    const response = await raw(port, get(path.replace('\u00e9', '%C3%A9')));
    expect(response.status).toBe(200);
    expect(response.body).toBe('ok');
    expect(cluster.worker(n1).received[0]?.url).toBe(path.replace('\u00e9', '%C3%A9'));
  });

  test('converts an absolute target to origin form with its own host', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    expect((await raw(port, get('http://b.example:81?x=1'))).status).toBe(200);
    const got = cluster.worker(n1).received[0];
    expect(got?.url).toBe('/?x=1');
    expect(got?.headers.host).toBe('b.example:81');
  });

  test('removes hop-by-hop, internal and disguised fields', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const lines = [
      'Connection: x-private',
      'X-Private: 1',
      'Keep-Alive: timeout=5',
      'TE: trailers',
      'Proxy-Authorization: Basic x',
      'Limpet-Session: forged',
      'limpet_session: forged',
      'X_Forwarded_For: 6.6.6.6',
      'X_Forwarded_Proto: https',
      'Forwarded: for=6.6.6.6',
      'X_Forwarded_User: anna',
      'Limpet-Local: 1',
      'Cookie: a=1',
      'Cookie: JSESSIONID=forged',
      'X-Kept: 1',
    ];
    expect((await raw(port, get('/', lines))).status).toBe(200);
    const got = cluster.worker(n1).received[0];
    const names = namesOf(got?.rawHeaders ?? []);
    for (const gone of [
      'x-private',
      'te',
      'proxy-authorization',
      'limpet_session',
      'x_forwarded_for',
      'forwarded',
      'x_forwarded_user',
      'limpet-local',
      'limpet-session',
    ]) {
      expect(names).not.toContain(gone);
    }
    expect(got?.headers.cookie).toBe('a=1; JSESSIONID=forged');
    expect(got?.headers['x-kept']).toBe('1');
    expect(got?.headers['x-forwarded-for']).toBe('127.0.0.1');
    expect(got?.headers['x-forwarded-proto']).toBe('http');
    expect(got?.headers['x-forwarded-host']).toBe('a.example');
    expect(got?.headers['limpet-request']).toMatch(/^[0-9a-f]{32}$/);
    expect(got?.headers['limpet-view']).toBe('1.1');
    expect(got?.headers['limpet-attempt']).toBe('1');
  });

  test('extends the X-Forwarded-* lines of a trusted proxy', async () => {
    cluster = new TestCluster({ nodes: 1, welcome: { trustProxy: ['127.0.0.0/8'] } });
    const port = await cluster.start();
    await raw(
      port,
      get('/', ['X-Forwarded-For: 1.2.3.4', 'X-Forwarded-Proto: https', 'X-Forwarded-Host: shop.example']),
    );
    const headers = cluster.worker(n1).received[0]?.headers;
    expect(headers?.['x-forwarded-for']).toBe('1.2.3.4, 127.0.0.1');
    expect(headers?.['x-forwarded-proto']).toBe('https');
    expect(headers?.['x-forwarded-host']).toBe('shop.example');
  });

  test('removes internal and hop-by-hop fields from a response, keeps each Set-Cookie, and sends no body for HEAD', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start((_, response) => {
      response.setHeader('Set-Cookie', ['a=1', 'b=2']);
      response.setHeader('Connection', 'keep-alive, x-private');
      response.setHeader('X-Private', '1');
      response.setHeader('Content-Length', '5');
      response.end('hello');
    });
    const response = await raw(port, get('/'));
    expect(response.head.match(/set-cookie: /gi)).toHaveLength(2);
    expect(response.head).not.toMatch(/limpet-|x-private/i);
    expect(response.body).toBe('hello');
    const head = await raw(port, get('/', [], 'HEAD'));
    expect(head.head).toMatch(/content-length: 5/i);
    expect(head.body).toBe('');
  });

  test('sends a valid session id to its primary, and names it to the worker', async () => {
    cluster = new TestCluster({ nodes: 3 });
    const port = await cluster.start();
    for (const node of cluster.view.ring) {
      const id = cluster.sessionAt(node);
      for (let time = 0; time < 3; time++) await raw(port, get('/', [`Cookie: JSESSIONID=forged; JSESSIONID=${id}`]));
      const got = cluster.worker(node).received;
      expect(got).toHaveLength(3);
      expect(got[0]?.headers['limpet-session']).toBe(id);
    }
  });

  test('leaves the next request intact after a chunked DELETE with a hidden request', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const bodies: string[] = [];
    const port = await cluster.start((request, response) => {
      let body = '';
      request.on('data', (chunk) => (body += chunk));
      request.on('end', () => {
        bodies.push(body);
        response.end('ok');
      });
    });
    const hidden = 'GET /secret HTTP/1.1\r\nHost: a\r\n\r\n';
    for (const method of ['DELETE', 'GET', 'OPTIONS', 'POST', 'QUERY']) {
      const attack = `${method} /attack HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n${hidden.length.toString(16)}\r\n${hidden}\r\n0\r\n\r\n`;
      const response = await raw(port, attack + get('/victim', ['X-Victim: 1']));
      expect(response.text.match(/HTTP\/1\.1 200/g), method).toHaveLength(2);
    }
    const urls = cluster.worker(n1).received.map((got) => got.url);
    expect(urls).toEqual(Array.from({ length: 5 }, () => ['/attack', '/victim']).flat());
    expect(bodies).toEqual(Array.from({ length: 5 }, () => [hidden, '']).flat());
    for (const got of cluster.worker(n1).received) {
      const framing = namesOf(got.rawHeaders).filter(
        (name) => name === 'content-length' || name === 'transfer-encoding',
      );
      expect(framing.length).toBeLessThanOrEqual(1);
    }
  });

  test('rewrites a length with leading zeros', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    await raw(port, `${get('/', ['Content-Length: 0003'], 'POST')}abc`);
    expect(cluster.worker(n1).received[0]?.headers['content-length']).toBe('3');
  });

  test('answers Expect: 100-continue itself, and anything else with 417', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const response = await raw(port, `${get('/', ['Content-Length: 3', 'Expect: 100-continue'], 'POST')}abc`);
    expect(response.text).toMatch(/^HTTP\/1\.1 100 Continue\r\n\r\nHTTP\/1\.1 200/);
    expect(cluster.worker(n1).received[0]?.headers.expect).toBeUndefined();
    expect((await raw(port, `${get('/', ['Content-Length: 3', 'Expect: 200-ok'], 'POST')}abc`)).status).toBe(417);
  });

  test('relays 103 Early Hints to HTTP/1.1 clients', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start((_, response) => {
      response.writeEarlyHints({ link: '</style.css>; rel=preload; as=style' });
      response.end('ok');
    });
    const response = await raw(port, get('/'));
    expect(response.text).toMatch(/^HTTP\/1\.1 103 Early Hints\r\nLink: <\/style.css>/);
    expect(response.text).toContain('HTTP/1.1 200');
  });
});

describe('refusals', () => {
  const cases: readonly [name: string, bytes: string, status: number][] = [
    ['no host', 'GET / HTTP/1.1\r\nConnection: close\r\n\r\n', 400],
    ['two hosts', 'GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n', 400],
    ['bad host', 'GET / HTTP/1.1\r\nHost: a b/../@x\r\n\r\n', 400],
    ['empty host', 'GET / HTTP/1.1\r\nHost:\r\n\r\n', 400],
    ['fragment', get('/a#b'), 400],
    ['asterisk with GET', get('*'), 400],
    ['OPTIONS *', get('*', [], 'OPTIONS'), 204],
    ['TRACE', get('/', [], 'TRACE'), 405],
    ['CONNECT', 'CONNECT a.example:443 HTTP/1.1\r\nHost: a.example:443\r\n\r\n', 405],
    ['HTTP/0.9', 'GET /\r\n\r\n', 505],
    ['HTTP/2.0 line', 'GET / HTTP/2.0\r\nHost: a\r\n\r\n', 505],
    ['HTTP/1.0 without host', 'GET / HTTP/1.0\r\n\r\n', 200],
    ['coding in HTTP/1.0', 'POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n', 400],
    ['TE.TE', 'POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: ,chunked\r\n\r\n0\r\n\r\n', 400],
    ['gzip, chunked', 'POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n', 400],
    [
      'length and coding',
      'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      400,
    ],
    ['Connection names Cookie', 'GET / HTTP/1.1\r\nHost: a\r\nConnection: close, Cookie\r\nCookie: a=1\r\n\r\n', 400],
    [
      'Connection names X-Forwarded-For',
      'GET / HTTP/1.1\r\nHost: a\r\nConnection: close, X-Forwarded-For\r\n\r\n',
      400,
    ],
    [
      'Connection names an internal field',
      'GET / HTTP/1.1\r\nHost: a\r\nConnection: close, Limpet-Request\r\n\r\n',
      400,
    ],
    ['head too large', get('/', [`X: ${'a'.repeat(70_000)}`]), 431],
    [
      'too many lines',
      get(
        '/',
        Array.from({ length: 300 }, () => 'a: b'),
      ),
      431,
    ],
    ['no HTTP at all', '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03', 400],
  ];
  test('gives each bad request one response with its status, and sends nothing to the worker', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    for (const [name, bytes, status] of cases) {
      const response = await raw(port, bytes);
      expect(response.status, name).toBe(status);
      expect(response.text.match(/HTTP\/1\.1 \d/g), name).toHaveLength(1);
      if (status >= 400) expect(response.head, name).toMatch(/connection: close/i);
    }
    expect(cluster.worker(n1).received).toHaveLength(1);
  });

  test('gives a browser the same page for cookies above their limit and above that of the head', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    for (const bytes of [62_000, 66_000, 200_000]) {
      const response = await raw(port, get('/', ['Accept: text/html', `Cookie: a=${'a'.repeat(bytes)}`]));
      expect(response.text, `${bytes} bytes`).toContain('<h1>Your browser sent too much data</h1>');
    }
  });

  test('serves an h2c upgrade as plain HTTP/1.1', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const bytes =
      'GET /h HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAoAAAAAIAAAAA\r\n\r\n';
    const response = await raw(port, bytes);
    expect(response.text.match(/HTTP\/1\.1 200/g)).toHaveLength(1);
    expect(cluster.worker(n1).received.map((got) => got.url)).toEqual(['/h']);
    expect(cluster.worker(n1).received[0]?.headers.upgrade).toBeUndefined();
  });
});
