import { randomBytes, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { clientLimitsDefault, type Welcome } from '@limpet/config';
import { nodeIdAt } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { Download, download } from '../../testing/decoding-client.ts';
import { raw, TestCluster, until, type WorkerHandler } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf } from '../../testing/test-upstream.ts';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/tls/one.${name}.pem`, import.meta.url));
const http2 = { tls: [{ cert: fixture('cert'), key: fixture('key') }], http2: true };
const page = readFileSync(new URL('../../DESIGN.md', import.meta.url)).subarray(0, 20_000);
const script = Buffer.alloc(700_000, page);
const html = { 'Content-Type': 'text/html' };

const pools = new PoolRig();
let cluster: TestCluster;

afterEach(async () => {
  await cluster.close();
  await pools.close();
});

interface Way {
  readonly welcome: Partial<Welcome>;
  readonly isPool?: boolean;
}

/** Returns the site's URL. */
async function start(
  { welcome: own, isPool }: Way,
  handler: WorkerHandler,
  more: Partial<Welcome> = {},
): Promise<string> {
  const upstreams = isPool ? { pools: [poolOf([await pools.run('a', handler)])], hasNodes: false } : {};
  cluster = new TestCluster({ nodes: isPool ? 0 : 2, welcome: { compress: true, ...own, ...upstreams, ...more } });
  return `${own.http2 ? 'https' : 'http'}://127.0.0.1:${await cluster.start(handler)}/`;
}

/** Responds with a length, and without a body to HEAD. */
const sending =
  (body: Buffer, headers: Record<string, string> = {}): WorkerHandler =>
  (_, response) =>
    response.writeHead(200, { ...html, 'Content-Length': body.length, ...headers }).end(body);

/** Begins a request, and leaves its response to the test once the client has the head. */
async function openStream(way: Way, headers = {}, more: Partial<Welcome> = {}): Promise<[ServerResponse, Download]> {
  const responses: ServerResponse[] = [];
  const begin: WorkerHandler = (_, response) => {
    responses.push(response);
    response.writeHead(200, { ...html, ...headers }).flushHeaders();
  };
  const client = new Download(await start(way, begin, more));
  await until(() => client.status === 200);
  return [responses[0] as ServerResponse, client];
}

/** Writes text that hardly shrinks until the response has had no room for a while. Returns what it has written. */
async function writeUntilHeld(response: ServerResponse): Promise<Buffer> {
  const written: Buffer[] = [];
  while (!response.writableNeedDrain && !response.destroyed) {
    expect(written.length, 'pieces of 64 KiB that the balancer has taken').toBeLessThan(1_000);
    const piece = randomBytes(65_536);
    written.push(piece);
    if (!response.write(piece))
      await Promise.race([new Promise((resolve) => response.once('drain', resolve)), sleep(200)]);
  }
  return Buffer.concat(written);
}

/** Hardly shrinks, and is too large for the buffers of a socket. */
const binary = randomBytes(4_000_000);
const lastByteChanged = (body: Buffer): Buffer =>
  Buffer.concat([body.subarray(0, -1), Buffer.from([(body.at(-1) ?? 0) ^ 1])]);

/** Serves a file until the balancer knows it. Returns its URL, and `next`, which takes the responses from then on. */
async function startWithKnown(way: Way, file: Buffer, more: Partial<Welcome> = {}) {
  const site = { url: '', next: (response: ServerResponse): unknown => response.end(file) };
  const lines = { 'Content-Type': 'text/javascript', 'Content-Length': file.length, ETag: '"a"' };
  // The table of known files outlives a test's cluster, so each test has a path of its own.
  site.url = (await start(way, (_, response) => void site.next(response.writeHead(200, lines)), more)) + randomUUID();
  const first = await download(site.url);
  const isKnown = ({ coding, received }: Download): boolean =>
    coding === 'br' && received.length < first.received.length;
  await expect.poll(() => download(site.url).then(isKnown), { timeout: 20_000 }).toBe(true);
  return site;
}

const fast: Way = { welcome: { lane: 'fast' } };
const ways: readonly (readonly [string, Way])[] = [
  ['the fast lane', fast],
  ['the careful lane', { welcome: { lane: 'careful' } }],
  ['HTTP/2', { welcome: http2 }],
  ['a pool in the fast lane', { ...fast, isPool: true }],
  ['a pool in the careful lane', { welcome: { lane: 'careful' }, isPool: true }],
];

describe.each(ways)('--compress with %s', (_, way) => {
  test('sends a page in the coding that the client prefers, with headers that are true of it', async () => {
    const stale = { 'Accept-Ranges': 'bytes', 'Content-Digest': 'sha-256=:a:', 'Content-MD5': 'a' };
    const url = await start(way, sending(page, { ETag: '"a"', Vary: 'Cookie', ...stale }));
    for (const [accepted, coding] of [
      ['gzip, br', 'br'],
      ['gzip, br;q=0.9', 'gzip'],
    ]) {
      const { headers, body, received } = await download(url, { headers: { 'accept-encoding': accepted } });
      expect(body.equals(page)).toBe(true);
      expect(received.length).toBeLessThan(0.6 * page.length);
      expect(headers).toMatchObject({ 'content-encoding': coding, 'content-length': String(received.length) });
      expect(headers).toMatchObject({ etag: 'W/"a"', vary: 'Cookie, Accept-Encoding' });
      expect(Object.keys(stale).filter((name) => name.toLowerCase() in headers)).toEqual([]);
    }
  });

  test('adds only Vary for a client that accepts no coding, and for HEAD', async () => {
    const url = await start(way, sending(page, { ETag: '"a"' }));
    for (const options of [{ headers: { 'accept-encoding': 'identity' } }, { method: 'HEAD' }]) {
      const { headers, coding, received } = await download(url, options);
      expect([coding, received.length]).toEqual([undefined, 'method' in options ? 0 : page.length]);
      expect(headers).toMatchObject({ etag: '"a"', vary: 'Accept-Encoding', 'content-length': String(page.length) });
    }
  });

  test('compresses nothing for a cross-site request with a cookie', async () => {
    const url = await start(way, sending(page));
    const codingFor = async (headers: Record<string, string>) => (await download(url, { headers })).coding;
    expect(await codingFor({ 'sec-fetch-site': 'cross-site', cookie: 'a=b' })).toBeUndefined();
    expect(await codingFor({ 'sec-fetch-site': 'cross-site' })).toBe('br');
  });

  test("leaves a call plain that the app makes to itself with its visitor's headers", async () => {
    const url: string = await start(way, async (request, response) => {
      if (request.url === '/api') return sending(page)(request, response);
      const { host, connection, ...headers } = request.headers;
      const passed = Object.entries(headers).filter(([name]) => !name.startsWith('limpet-'));
      const { received } = await download(`${url}api`, { headers: Object.fromEntries(passed) });
      sending(received)(request, response);
    });
    const { coding, body } = await download(url, { headers: { via: '1.1 cdn' } });
    expect([coding, body.equals(page)]).toEqual(['br', true]);
  });

  test("leaves a call plain that Node's clients make to localhost over plain HTTP", async () => {
    const url = await start(way, sending(page));
    const codingFor = async (headers: Record<string, string>) => (await download(url, { headers })).coding;
    const browser = { 'sec-fetch-mode': 'cors', 'sec-fetch-site': 'same-origin' };
    expect(await codingFor(browser)).toBe('br');
    if (way.welcome.http2) return;
    expect(await codingFor({ 'user-agent': 'node', host: 'shop.example' })).toBe('br');
    expect(await codingFor({ 'user-agent': 'axios/1.7' })).toBeUndefined();
    const own = await fetch(url, { headers: { 'user-agent': 'shop' } });
    expect([own.headers.get('content-encoding'), await own.text()]).toEqual([null, String(page)]);
  });

  test('sends a large script as a gzip stream', async () => {
    const { headers, coding, body } = await download(await start(way, sending(script)));
    expect([coding, headers['content-length'], body.equals(script)]).toEqual(['gzip', undefined, true]);
  });

  test.each([
    ['small', page],
    ['large', script],
    ['incompressible', binary],
  ])('sends a known %s file with its length, and one that differs in its last byte as it is', async (_, file) => {
    const site = await startWithKnown(way, file);
    const { headers, received, body } = await download(site.url);
    expect([headers['content-length'], headers.etag, body.equals(file)]).toEqual([
      String(received.length),
      'W/"a"',
      true,
    ]);
    const other = lastByteChanged(file);
    site.next = (response) => response.end(other);
    expect((await download(site.url)).body.equals(other)).toBe(true);
  });

  test('shows that a known file was broken off', async () => {
    const site = await startWithKnown(way, script);
    site.next = (response) => response.write(script.subarray(0, -1), () => response.destroy());
    expect(await new Download(site.url).ended).toBe('cut');
  });

  test('logs a known file when its slow reader has got all of it, or has left', async () => {
    const site = await startWithKnown(way, binary);
    const file = join(cluster.folder, 'access.log');
    cluster.tell({ ...cluster.welcome, accessLog: 'json', accessLogFile: file });
    const log = (): string => readFileSync(file, { encoding: 'utf8', flag: 'a+' });
    await expect.poll(() => download(site.url, { method: 'HEAD' }).then(log)).not.toBe('');
    const pause = async (name: string): Promise<Download> => {
      const client = new Download(site.url, { headers: { 'user-agent': name } });
      client.onHead = () => client.stream?.pause();
      await until(() => client.status === 200);
      return client;
    };
    const [slow, leaving] = [await pause('slow'), await pause('leaving')];
    leaving.stream?.destroy();
    await expect.poll(log).toContain('"agent":"leaving"');
    slow.stream?.resume();
    expect([await slow.ended, slow.body.equals(binary)]).toEqual(['whole', true]);
    await expect.poll(log).toMatch(new RegExp(`"bytes":${slow.received.length},.*"agent":"slow"`));
  });

  test('passes on what the app has compressed itself', async () => {
    const own = gzipSync(page);
    const url = await start(way, sending(own, { 'Content-Encoding': 'gzip', ETag: '"a"' }));
    const { headers, received } = await download(url, { headers: { 'accept-encoding': 'br' } });
    expect([headers.etag, headers.vary, received.equals(own)]).toEqual(['"a"', undefined, true]);
  });

  test("gives a reload the app's 304, with the form of the ETag that the client holds", async () => {
    const url = await start(way, (request, response) => {
      if (request.headers['if-none-match']?.endsWith('"a"'))
        response.writeHead(304, { ETag: '"a"', Vary: 'Cookie' }).end();
      else sending(page, { ETag: '"a"', Vary: 'Cookie' })(request, response);
    });
    const reload = async (tag = '') => {
      const { status, headers, coding, received } = await download(url, { headers: { 'if-none-match': tag } });
      expect(headers.vary).toBe('Cookie, Accept-Encoding');
      return [status, headers.etag, coding !== undefined, received.length > 0];
    };
    expect(await reload((await download(url)).headers.etag)).toEqual([304, 'W/"a"', false, false]);
    expect(await reload('"a"')).toEqual([304, '"a"', false, false]);
    expect(await reload('W/"b"')).toEqual([200, 'W/"a"', true, true]);
  });

  test("leaves a 200 of the app a 200, because two users' pages may have the same ETag", async () => {
    const url = await start(way, sending(page, { ETag: '"1"' }));
    const { status, coding } = await download(url, { headers: { 'if-none-match': 'W/"1"' } });
    expect([status, coding]).toEqual([200, 'br']);
  });

  test('gives a 304 no Vary of its own, which would replace the one that a cache has stored', async () => {
    const url = await start(way, (_, response) => void response.writeHead(304, { ETag: '"a"' }).end());
    const { status, headers } = await download(url, { headers: { 'if-none-match': 'W/"a"' } });
    expect([status, headers.vary]).toEqual([304, undefined]);
  });

  test('passes a range on as it is, and sends all again if If-Range has the weak ETag', async () => {
    const url = await start(way, (request, response) => {
      const range = { ...html, ETag: '"a"', 'Content-Range': `bytes 0-4999/${page.length}` };
      if (request.headers['if-range'] === '"a"') response.writeHead(206, range).end(page.subarray(0, 5_000));
      else sending(page, { ETag: '"a"' })(request, response);
    });
    const resume = (tag: string) => download(url, { headers: { range: 'bytes=0-4999', 'if-range': tag } });
    const [part, all] = [await resume('"a"'), await resume('W/"a"')];
    expect([part.status, part.headers.etag, part.received.equals(page.subarray(0, 5_000))]).toEqual([206, '"a"', true]);
    expect([all.status, all.coding, all.body.equals(page)]).toEqual([200, 'br', true]);
  });

  test.each([
    ['without a length', {}],
    ['with a length', { 'Content-Length': 70_007 }],
  ])('sends each piece of a stream %s before the next is written', async (_, headers) => {
    const [response, client] = await openStream(way, headers);
    let written = '';
    for (const piece of ['a', 'word ', 'x'.repeat(70_000)]) {
      response.write(piece);
      written += piece;
      await until(() => client.textSoFar === written);
    }
    response.end('.');
    expect([await client.ended, client.coding, String(client.body)]).toEqual(['whole', 'gzip', `${written}.`]);
  });

  test('leaves an event stream alone', async () => {
    const [response, client] = await openStream(way, { 'Content-Type': 'text/event-stream' });
    response.end(page);
    expect([await client.ended, client.received.equals(page)]).toEqual(['whole', true]);
  });

  test('keeps trailers, but no digest of the plain bytes', async () => {
    const url = await start(way, (_, response) => {
      response.writeHead(200, { ...html, Trailer: 'Server-Timing, Content-Digest' });
      response.addTrailers({ 'Server-Timing': 'db;dur=3', 'Content-Digest': 'sha-256=:a:' });
      response.end(page);
    });
    const { coding, body, trailers } = await download(url);
    expect([coding !== undefined, body.equals(page)]).toEqual([true, true]);
    expect(Object.entries(trailers)).toEqual([['server-timing', 'db;dur=3']]);
  });

  test.each([
    ['without a length', {}],
    ['with a length', { 'Content-Length': script.length }],
  ])('shows that a response %s was broken off', async (_, headers) => {
    const [response, client] = await openStream(way, headers);
    response.write(page);
    await until(() => client.textSoFar === String(page));
    response.destroy();
    expect(await client.ended).toBe('cut');
    expect(() => client.body).toThrow('unexpected end of file');
  });

  test('holds the app back for a slow reader, and loses nothing', async () => {
    const [response, client] = await openStream(way);
    client.stream?.pause();
    const written = await writeUntilHeld(response);
    response.end();
    client.stream?.resume();
    expect([await client.ended, client.coding, client.body.equals(written)]).toEqual(['whole', 'gzip', true]);
  });

  test('cuts a client that reads nothing for the send timeout, and closes the response of the app', async () => {
    const [response, client] = await openStream(
      way,
      {},
      { clientLimits: { ...clientLimitsDefault, writeStallMs: 300 } },
    );
    client.stream?.pause();
    while (!response.destroyed) await writeUntilHeld(response).then(() => sleep(10));
    client.stream?.resume();
    expect(await client.ended).toBe('cut');
  });

  test('counts the sent bytes in the access log', async () => {
    const url = await start(way, (request, response) =>
      sending(request.url === '/' ? page : script)(request, response),
    );
    const file = join(cluster.folder, 'access.log');
    cluster.tell({ ...cluster.welcome, accessLog: 'json', accessLogFile: file });
    const logged = (): number[] =>
      [...readFileSync(file, { encoding: 'utf8', flag: 'a+' }).matchAll(/"bytes":(\d+)/g)].map(([, bytes]) =>
        Number(bytes),
      );
    await expect.poll(() => download(url).then(logged)).not.toEqual([]);
    const [whole, stream] = [await download(url), await download(`${url}script`)];
    await expect.poll(() => logged().slice(-2)).toEqual([whole.received.length, stream.received.length]);
  });
});

describe('--compress', () => {
  test('changes no byte while it is off, and applies to the next request after a reload', async () => {
    const url = await start(fast, sending(page, { ETag: '"a"' }), { compress: false });
    const { headers, received } = await download(url);
    expect([headers.vary, headers.etag, received.equals(page)]).toEqual([undefined, '"a"', true]);
    cluster.tell({ ...cluster.welcome, compress: true });
    await expect.poll(async () => (await download(url)).coding).toBe('br');
  });

  test.each(['fast', 'careful'] as const)('leaves plain HTTP at the TLS port plain, in the %s lane', async (lane) => {
    const url = await start({ welcome: { ...http2, lane, serverNames: ['shop.example'] } }, sending(page));
    const [visit, call] = [await download(url), await download(url.replace('https:', 'http:'))];
    expect([visit.coding, call.coding, call.received.equals(page)]).toEqual(['br', undefined, true]);
  });

  test('keeps the length for a client of HTTP/1.0, which could not tell a cut from the end without it', async () => {
    const { port } = new URL(await start(fast, sending(script)));
    const { head, body } = await raw(Number(port), 'GET / HTTP/1.0\r\nHost: a\r\nAccept-Encoding: gzip, br\r\n\r\n');
    expect(head).toMatch(/Content-Length: 700000\r\n.*Vary: Accept-Encoding/s);
    expect(body === script.toString('latin1')).toBe(true);
  });

  test('gives no coding to a body that ends with its connection, because it may have been cut', async () => {
    const url = await start({ ...fast, isPool: true }, ({ socket }) =>
      socket.end(`HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n${'a'.repeat(5_000)}`),
    );
    const { coding, headers, received } = await download(url);
    expect([coding, headers['content-length'], received.length]).toEqual([undefined, undefined, 5_000]);
  });

  test('retries a page whose worker dies in the middle of it', async () => {
    let attempts = 0;
    const url = await start(fast, (request, response) => {
      if (attempts++ > 0) return sending(page)(request, response);
      response.writeHead(200, { ...html, 'Content-Length': page.length }).write(page.subarray(0, 5_000), () => {
        const dead = nodeIdAt(cluster.worker(nodeIdAt(1)).received.length > 0 ? 1 : 2);
        cluster.worker(dead).die();
        cluster.publishWithout([dead]);
      });
    });
    const { coding, body } = await download(url);
    expect([attempts, coding, body.equals(page)]).toEqual([2, 'br', true]);
  });

  test.each(['fast', 'careful'] as const)(
    'sends known files to pipelined requests whole, in the %s lane',
    async (lane) => {
      const { url } = await startWithKnown({ welcome: { lane } }, binary);
      const { port, pathname } = new URL(url);
      const ask = (more = ''): string => `GET ${pathname} HTTP/1.1\r\nHost: a\r\nAccept-Encoding: br\r\n${more}\r\n`;
      const { text } = await raw(Number(port), ask() + ask() + ask('Connection: close\r\n'));
      const known = (await download(url)).received.toString('latin1');
      const bodies = text.split(/HTTP\/1\.1 200 OK\r\n.*?\r\n\r\n/s).slice(1);
      expect(bodies.map((body) => body === known)).toEqual([true, true, true]);
    },
  );

  test('serves pipelined requests in their order', async () => {
    const { port } = new URL(
      await start(fast, (request, response) => sending(request.url === '/' ? page : script)(request, response)),
    );
    const ask = (path: string, more = ''): string =>
      `GET ${path} HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip, br\r\n${more}\r\n`;
    const { text } = await raw(Number(port), ask('/script') + ask('/') + ask('/script', 'Connection: close\r\n'));
    expect(text.match(/Content-Encoding: \w+|\r\n0\r\n\r\n/g)?.map((part) => part.trim().split(' ').at(-1))).toEqual([
      'gzip',
      '0',
      'br',
      'gzip',
      '0',
    ]);
  });
});
