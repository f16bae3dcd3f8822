import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { block, type Field, FrameClient, flags, frame, get, headers, request, uint32 } from '../rig/http2-frames.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { type Rig, until } from '../rig/rig.ts';

/**
 * Header lists and bodies that no honest client sends, as raw frames. Nothing of them reaches the worker, the stream is
 * refused, and, unless the connection itself cannot be trusted any more, the next request on it is served.
 */

let rig: Rig;
let client: FrameClient;
beforeAll(async () => {
  rig = await startHttp2Rig();
});
beforeEach(async () => {
  rig.upstream.forget();
  client = await FrameClient.open(rig.port);
  return () => void client.socket.destroy();
});
afterAll(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

/** The status of an answer: a short literal, or one of those with a number in the table of RFC 7541. */
function statusOf(stream: number): string {
  const block = client.of('headers', stream)[0]?.payload ?? Buffer.alloc(1);
  const indexed: { readonly [byte: number]: string } = { 136: '200', 140: '400', 141: '404' };
  return indexed[block.readUInt8(0)] ?? block.toString('latin1', 2, 5);
}

/** Sends the frames of stream 1 and gives how it ended; nothing of it may have reached the worker. */
async function refusalOf(...frames: readonly Buffer[]): Promise<string> {
  client.send(...frames);
  const end = await client.end(1);
  expect(rig.upstream.requests.filter(({ target }) => target !== '/after')).toEqual([]);
  return end === 'answered' ? statusOf(1) : end;
}

async function expectNextServed(): Promise<void> {
  client.send(headers(3, get('/after')));
  expect(await client.end(3)).toBe('answered');
  await until(() => rig.upstream.requests.some(({ target }) => target === '/after'));
}

const without = (fields: readonly Field[], name: string) => fields.filter(([one]) => one !== name);
const withPath = (path: string) => request('GET', path);

describe('a malformed or unsupported HTTP/2 head', () => {
  test.each<[string, readonly Field[]]>([
    ['no :method', without(get('/'), ':method')],
    ['no :scheme', without(get('/'), ':scheme')],
    ['no :path', without(get('/'), ':path')],
    ['no :authority and no Host', without(get('/'), ':authority')],
    ['an empty :authority', get('/').map(([name, value]) => [name, name === ':authority' ? '' : value])],
    ['an empty :path', withPath('')],
    ['two :path', get('/', [[':path', '/']])],
    ['two :method', [[':method', 'GET'], ...get('/')]],
    ['an unknown pseudo-header field', [[':unknown', '1'], ...get('/')]],
    [':status in a request', [[':status', '200'], ...get('/')]],
    ['a pseudo-header field after a field', [['x-one', '1'], ...get('/')]],
    ['extended CONNECT', [[':protocol', 'websocket'], ...request('CONNECT', '/')]],
    ['Host and :authority that differ', get('/', [['host', 'b']])],
    ['Host with a port, :authority without', get('/', [['host', 'a:443']])],
    [
      'two Host',
      get('/', [
        ['host', 'a'],
        ['host', 'a'],
      ]),
    ],
    ['an :authority with userinfo', [[':authority', 'u@a'], ...without(get('/'), ':authority')]],
    ['an :authority with a line break', [[':authority', 'a\r\nx: 1'], ...without(get('/'), ':authority')]],
    [':scheme http', [[':scheme', 'http'], ...without(get('/'), ':scheme')]],
    [':scheme that is an address', [[':scheme', 'https://b/'], ...without(get('/'), ':scheme')]],
    ['a :path with a space', withPath('/ HTTP/1.1')],
    ['a :path with a line break', withPath('/ HTTP/1.1\r\nx: 1\r\n\r\nGET /smuggled')],
    ['a :path with a tab', withPath('/\ta')],
    ['a :path with NUL', withPath('/\0')],
    ['a :path with DEL', withPath('/\x7f')],
    ['a :path with bytes above ASCII', withPath('/caf\xe9')],
    ['a :path that is an address', withPath('https://b/')],
    ['a :path without its slash', withPath('a')],
    ['a fragment', withPath('/#a')],
    ['* with GET', withPath('*')],
    ['a :method with a space', request('GET / HTTP/1.1', '/')],
    ['a :method with a line break', request('GET\r\nx:', '/')],
    ['an empty :method', request('', '/')],
    ['connection', get('/', [['connection', 'x-one']])],
    ['proxy-connection', get('/', [['proxy-connection', 'close']])],
    ['keep-alive', get('/', [['keep-alive', '1']])],
    ['upgrade', get('/', [['upgrade', 'websocket']])],
    ['transfer-encoding', get('/', [['transfer-encoding', 'chunked']])],
    ['transfer-encoding, empty', get('/', [['transfer-encoding', '']])],
    ['te: gzip', get('/', [['te', 'gzip']])],
    ['te: trailers, gzip', get('/', [['te', 'trailers, gzip']])],
    ['a name in upper case', get('/', [['X-One', '1']])],
    ['Transfer-Encoding in upper case', get('/', [['Transfer-Encoding', 'chunked']])],
    ['a content-length that is none', get('/', [['content-length', 'x']])],
    ['a content-length with a sign', get('/', [['content-length', '+0']])],
    [
      'two content-length',
      get('/', [
        ['content-length', '0'],
        ['content-length', '0'],
      ]),
    ],
    ['a listed content-length', get('/', [['content-length', '0, 0']])],
    ['a content-length without a body', get('/', [['content-length', '5']])],
    ['max-forwards that is none', request('OPTIONS', '/', [['max-forwards', 'x']])],
  ])('is refused, and the next request is served: %s', async (_, fields) => {
    expect(await refusalOf(headers(1, fields))).toMatch(/^(400|405|reset protocol)$/);
    await expectNextServed();
  });

  test.each<[string, Field]>([
    ['a value with CR LF', ['x-one', 'a\r\nx-two: b']],
    ['a value with LF', ['x-one', 'a\nx-two: b']],
    ['a value with NUL', ['x-one', 'a\0b']],
    ['a value that ends with CR', ['x-one', 'a\r']],
    ['a cookie with CR LF', ['cookie', 'a=1\r\nx-two: b']],
    ['a name with a colon', ['x-one:', '1']],
    ['a name with a space', ['x one', '1']],
    ['a name with CR LF', ['x-one\r\nx-two', '1']],
    ['a name with NUL', ['x-one\0', '1']],
    ['an empty name', ['', '1']],
  ])('is refused, or loses the invalid field: %s', async (_, field) => {
    client.send(headers(1, get('/after', [field])));
    const end = await client.end(1);
    expect(['answered', 'reset protocol']).toContain(end);
    for (const { fields } of rig.upstream.requests) {
      const names = fields.map(([name]) => name.toLowerCase());
      expect(names.filter((name) => name.startsWith('x') && !name.startsWith('x-forwarded-'))).toEqual([]);
      expect(names).not.toContain('cookie');
    }
    await expectNextServed();
  });

  test.each([
    ['TRACE', 405],
    ['BREW', 501],
    ['get', 501],
  ])('with the method %s gets %s', async (method, status) => {
    const session = connectHttp2(rig.port);
    const response = await ask(session, { ':method': method, ':path': '/' });
    session.destroy();
    expect([response.status, rig.upstream.requests]).toEqual([status, []]);
  });

  test('with a plain CONNECT gets 405, and opens no tunnel', async () => {
    const fields: readonly Field[] = [
      [':method', 'CONNECT'],
      [':authority', 'a:443'],
    ];
    expect(await refusalOf(headers(1, fields))).toBe('405');
    await expectNextServed();
  });
});

describe('an HTTP/2 body that does not match its head', () => {
  const post = (length: string) => headers(1, request('POST', '/', [['content-length', length]]), flags.none);
  const data = (text: string, flag: number = flags.endStream) => frame('data', 1, Buffer.from(text), flag);

  test.each([
    ['shorter than content-length', [post('5'), data('abc')]],
    ['longer than content-length', [post('2'), data('abcGET /smuggled HTTP/1.1\r\n\r\n')]],
    ['longer, in two frames', [post('2'), data('ab', flags.none), data('GET /smuggled HTTP/1.1\r\n\r\n')]],
    ['some, with content-length 0', [post('0'), data('GET /smuggled HTTP/1.1\r\n\r\n')]],
  ])('is reset, and does not reach the worker: %s', async (_, frames) => {
    const end = await refusalOf(...frames);
    // The connection ends with the stream when there is more than was said, at once or a turn later.
    expect(['reset protocol', 'closed internal', 'closed without a word']).toContain(end);
    client = await FrameClient.open(rig.port);
    await expectNextServed();
    expect(rig.upstream.bytes).not.toContain('smuggled');
  });

  test.each([
    ['cancelled', 8],
    ['reset without an error', 0],
  ])('is not forwarded if it has no length and is %s before its end', async (_, code) => {
    client.send(headers(1, request('POST', '/part'), flags.none), data('part', flags.none));
    client.send(frame('reset', 1, uint32(code)));
    await expectNextServed();
    expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/after']);
  });

  test.each([
    ['cancelled', 8],
    ['reset without an error', 0],
  ])('breaks the connection to the worker if it is long and is %s before its end', async (_, code) => {
    client.send(headers(1, request('POST', '/part'), flags.none));
    // Above what is kept to be sent again, and as much as the stream's window lets through before it is read.
    for (let sent = 0; sent < 4; sent += 1) client.send(data('x'.repeat(16_000), flags.none));
    const isOpen = () => client.of('windowUpdate', 1).length > 0;
    await until(isOpen);
    client.send(data('x'.repeat(16_000), flags.none));
    const upstream = () => rig.upstream.connections.find(({ bytes }) => bytes.includes('/part'));
    await until(() => (upstream()?.rest.length ?? 0) > 60_000);
    client.send(frame('reset', 1, uint32(code)));
    await until(() => upstream()?.isClosed === true);
    await expectNextServed();
    expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/after']);
  });

  test('is refused if its trailers have a pseudo-header field, or do not end the stream', async () => {
    const open = headers(1, request('POST', '/part'), flags.none);
    const late = frame('headers', 1, block([[':path', '/b']]), flags.endHeaders | flags.endStream);
    expect(await refusalOf(open, late)).toMatch(/^(reset|closed) protocol$/);
    client.socket.destroy();
    client = await FrameClient.open(rig.port);
    const endless = frame('headers', 1, block([['x-late', '1']]), flags.endHeaders);
    expect(await refusalOf(open, endless)).toMatch(/^(reset|closed) protocol$/);
  });
});
