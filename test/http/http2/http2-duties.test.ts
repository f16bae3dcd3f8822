import { randomBytes } from 'node:crypto';
import { type ClientHttp2Session, constants } from 'node:http2';
import { nodeIdAt } from '@limpet/core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { answering, normal, responseHead } from '../rig/duties.ts';
import { ask, connectHttp2, responseOf, startHttp2Rig } from '../rig/http2-rig.ts';
import { admitUpload, idOf, respondWithTarget, responseTo } from '../rig/recording-upstream.ts';
import { type Rig, until } from '../rig/rig.ts';

/** D30 with a client as browsers are: HTTP/2 in, HTTP/1.1 to the worker, and back. The bytes at the worker are compared. */

let rig: Rig;
let client: ClientHttp2Session;
beforeAll(async () => {
  rig = await startHttp2Rig();
});
beforeEach(() => {
  rig.upstream.script = respondWithTarget;
  rig.upstream.onBytes = admitUpload;
  rig.upstream.forget();
  client = connectHttp2(rig.port);
});
afterEach(() => client.destroy());
afterAll(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const received = (): string => normal(rig.upstream.bytes);

describe('for HTTP/2 requests, the balancer', () => {
  test('forwards a GET as HTTP/1.1, with the authority as its Host and no trace of HTTP/2', async () => {
    const { status, body, fields } = await ask(client, { ':path': '/a//b/../c?d=%2e', te: 'trailers', 'x-one': '1' });
    expect([status, body]).toEqual([200, 'GET /a//b/../c?d=%2e']);
    expect(Object.keys(fields).filter((name) => name.startsWith('limpet-'))).toEqual([]);
    expect(received()).toBe(
      [
        'GET /a//b/../c?d=%2e HTTP/1.1',
        'host: a',
        'connection: keep-alive',
        'x-one: 1',
        'Via: 2.0 <cluster>',
        'X-Forwarded-For: 127.0.0.1',
        'X-Forwarded-Proto: https',
        'X-Forwarded-Host: a',
        'limpet-request: <id>',
        'limpet-view: 1.1',
        'limpet-attempt: 1',
        'limpet-deadline: <ms>',
        'limpet-client: 127.0.0.1 <port> https',
        '',
        '',
      ].join('\r\n'),
    );
  });

  test('serves as many parallel requests of one session as a connection may have streams', async () => {
    await ask(client, { ':path': '/' });
    const streams = client.remoteSettings.maxConcurrentStreams ?? 0;
    expect(streams).toBe(100);
    const held: (() => void)[] = [];
    rig.upstream.script = (got, connection) => void held.push(() => connection.send(responseTo(got, 'image')));
    const cookie = `JSESSIONID=${rig.cluster.sessionAt(nodeIdAt(1))}`;
    const images = Array.from({ length: streams }, (_, at) => ask(client, { ':path': `/${at}.png`, cookie }));
    await until(() => held.length === streams);
    rig.upstream.script = respondWithTarget;
    for (const respond of held) respond();
    const responses = await Promise.all(images);
    expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([200]));
  });

  test('joins several cookie fields into one line', async () => {
    await ask(client, { ':path': '/', cookie: ['a=1', 'b=2', 'c=3; d=4'] });
    expect(received()).toContain('\r\ncookie: a=1; b=2; c=3; d=4\r\n');
  });

  test.each([
    ['length known', { 'content-length': 3 }, 'content-length: 3'],
    ['length unknown', {}, 'content-length: 3'],
  ])('forwards a short body with exactly one Content-Length: %s', async (_, fields, line) => {
    await ask(client, { ':method': 'POST', ':path': '/', ...fields }, 'abc');
    const lines = received().toLowerCase().split('\r\n');
    expect(lines.filter((one) => /^(content-length|transfer-encoding)/.test(one))).toEqual([line]);
    expect(lines.at(-1)).toBe('abc');
  });

  test.each([
    ['length known', true],
    ['length unknown', false],
  ])('carries a body of 3 MB both ways, whole and in order: %s', async (_, isKnown) => {
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, got.body));
    const sent = randomBytes(3_000_000);
    const length = isKnown ? { 'content-length': sent.length } : {};
    const { status, body } = await ask(client, { ':method': 'PUT', ':path': '/', ...length }, sent);
    expect(status).toBe(200);
    expect(Buffer.from(body, 'latin1').equals(sent)).toBe(true);
  });

  test('responds with 100 to Expect: 100-continue, and with 417 to any other expectation', async () => {
    const stream = client.request({ ':method': 'POST', ':path': '/', expect: '100-continue', 'content-length': 1 });
    const response = responseOf(stream);
    await new Promise((resolve) => stream.once('continue', resolve));
    expect(rig.upstream.bytes).toBe('');
    stream.end('x');
    expect((await response).body).toBe('POST /');
    expect(received()).not.toMatch(/expect/i);
    expect((await ask(client, { ':method': 'POST', ':path': '/', expect: 'more' }, 'x')).status).toBe(417);
  });

  test('drops the trailers, as in HTTP/1.1', async () => {
    const stream = client.request({ ':method': 'POST', ':path': '/' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'x-late': 'y' }));
    stream.end('abc');
    expect((await responseOf(stream)).status).toBe(200);
    expect(received()).not.toMatch(/x-late/);
    expect(rig.upstream.requests[0]?.body).toBe('abc');
  });

  test('gives each of forty parallel requests on one connection its own response', async () => {
    const paths = Array.from({ length: 40 }, (_, at) => `/many/${at}`);
    const responses = await Promise.all(paths.map((path) => ask(client, { ':path': path })));
    expect(responses.map(({ body }) => body)).toEqual(paths.map((path) => `GET ${path}`));
  });
});

describe('for HTTP/2 responses, the balancer', () => {
  test('writes names in lower case, keeps values and several Set-Cookie as they are, and drops hop-by-hop fields', async () => {
    const lines = [
      'Set-Cookie: a=1',
      'Set-Cookie: b=2',
      'X-One: \xe4',
      'Connection: x-hop',
      'X-Hop: 1',
      'Vary: a',
      'Vary: b',
      'Constructor: 1',
    ];
    answering(rig, [...lines, 'Date: Thu, 01 Jan 1970 00:00:00 GMT', 'Location: /1', 'Location: /2']);
    const { fields } = await ask(client, { ':path': '/' });
    expect(fields).toMatchObject({
      ':status': 200,
      'set-cookie': ['a=1', 'b=2'],
      'x-one': '\xe4',
      vary: 'a, b',
      constructor: '1',
      date: 'Thu, 01 Jan 1970 00:00:00 GMT',
      location: '/1',
      'content-length': '2',
    });
  });

  test('sends 500 for a status that Node cannot send, and ignores a length beside chunks', async () => {
    answering(rig, [], 'too fast', '999 Request denied');
    const denied = await ask(client, { ':path': '/' });
    expect([denied.status, denied.body]).toEqual([500, 'too fast']);
    const both = ['Content-Length: 99', 'Transfer-Encoding: chunked'];
    rig.upstream.script = (got, connection) => connection.send(`${responseHead(got, both)}3\r\nabc\r\n0\r\n\r\n`);
    const { status, body, fields } = await ask(client, { ':path': '/' });
    expect([status, body, fields['content-length']]).toEqual([200, 'abc', undefined]);
  });

  test('sends a 103 first, with its fields', async () => {
    rig.upstream.script = (got, connection) => {
      connection.send(`HTTP/1.1 103 Early Hints\r\nlimpet-request: ${idOf(got)}\r\nLink: </a>; rel=preload\r\n\r\n`);
      connection.send(responseTo(got, 'ok'));
    };
    const { status, interim } = await ask(client, { ':path': '/' });
    expect(status).toBe(200);
    expect(interim).toMatchObject([{ ':status': 103, link: '</a>; rel=preload' }]);
  });

  test.each([
    ['HEAD', '200 OK', ['Content-Length: 10'], '10'],
    ['GET', '204 No Content', [], undefined],
    ['GET', '304 Not Modified', ['Content-Length: 10'], '10'],
  ] as const)('ends the stream without a body when a %s gets %s', async (method, status, lines, length) => {
    rig.upstream.script = (got, connection) => connection.send(responseHead(got, lines, status));
    const response = await ask(client, { ':method': method, ':path': '/' });
    expect([response.status, response.body, response.isCut]).toEqual([Number(status.slice(0, 3)), '', false]);
    expect(response.fields['content-length']).toBe(length);
  });

  test('sends a chunked body without its trailers', async () => {
    rig.upstream.script = (got, connection) =>
      connection.send(`${responseHead(got, ['Transfer-Encoding: chunked'])}3\r\nabc\r\n0\r\nX-Late: 1\r\n\r\n`);
    const stream = client.request({ ':path': '/' });
    let trailers = 0;
    stream.on('trailers', () => {
      trailers += 1;
    });
    expect(await responseOf(stream)).toMatchObject({ body: 'abc', isCut: false });
    expect(trailers).toBe(0);
  });

  test.each([
    ['length', ['Content-Length: 1000000'], 'abc'],
    ['chunks', ['Transfer-Encoding: chunked'], '3\r\nabc\r\n'],
  ])('resets only the stream whose response breaks off, framed by %s', async (_, lines, part) => {
    rig.upstream.script = (got, connection) => {
      if (got.target !== '/broken') respondWithTarget(got, connection);
      else {
        connection.send(`${responseHead(got, lines)}${part}`);
        setImmediate(() => connection.socket.destroy());
      }
    };
    const [broken, other] = await Promise.all([
      ask(client, { ':path': '/broken' }),
      ask(client, { ':path': '/other' }),
    ]);
    expect(broken).toMatchObject({ isCut: true, reset: constants.NGHTTP2_INTERNAL_ERROR });
    expect(other.body).toBe('GET /other');
    expect((await ask(client, { ':path': '/after' })).body).toBe('GET /after');
  });

  test('sends its own error page as in HTTP/1.1', async () => {
    const { status, fields, body } = await ask(client, { ':method': 'TRACE', ':path': '/' });
    expect([status, fields['content-type']]).toEqual([405, 'application/problem+json']);
    expect(JSON.parse(body).code).toBe('LIMPET_METHOD');
    expect(received()).toBe('');
  });

  test('delivers an early response whole, and declines the rest of an upload that the worker does not take', async () => {
    rig.upstream.onBytes = (connection) => {
      const id = /limpet-request: ([0-9a-f]{32})[\s\S]*\r\n\r\n/.exec(connection.rest)?.[1];
      if (id === undefined) return;
      rig.upstream.onBytes = () => {};
      connection.send(`HTTP/1.1 413 x\r\nlimpet-request: ${id}\r\nContent-Length: 4\r\n\r\nmuch`);
      connection.socket.end();
    };
    const stream = client.request({ ':method': 'POST', ':path': '/' });
    stream.write(randomBytes(1_000_000));
    expect(await responseOf(stream)).toMatchObject({ status: 413, body: 'much', reset: constants.NGHTTP2_NO_ERROR });
    expect((await ask(client, { ':path': '/after' })).body).toBe('GET /after');
  });
});

describe('for HTTP/2 clients that leave or are slow, the balancer', () => {
  test('closes the connection to the worker when a GET is reset, and serves the other streams', async () => {
    rig.upstream.script = (got, connection) => {
      if (got.target !== '/left') respondWithTarget(got, connection);
    };
    const stream = client.request({ ':path': '/left' });
    await until(() => rig.upstream.requests.length === 1);
    const connection = rig.upstream.connections.find(({ bytes }) => bytes.includes('/left'));
    stream.close(constants.NGHTTP2_CANCEL);
    await until(() => connection?.isClosed === true);
    expect((await ask(client, { ':path': '/after' })).body).toBe('GET /after');
  });

  test('closes the connection to the worker when a complete POST is reset, and does not send the POST again', async () => {
    rig.upstream.script = (got, connection) => {
      if (got.target !== '/left') respondWithTarget(got, connection);
    };
    const stream = client.request({ ':method': 'POST', ':path': '/left' });
    stream.end('abc');
    await until(() => rig.upstream.requests.length === 1);
    const connection = rig.upstream.connections.find(({ bytes }) => bytes.includes('/left'));
    stream.close(constants.NGHTTP2_CANCEL);
    await until(() => connection?.isClosed === true);
    expect((await ask(client, { ':path': '/after' })).body).toBe('GET /after');
    expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/left', '/after']);
  });

  test('holds the worker back while the client does not read, and delivers everything afterwards', async () => {
    const body = randomBytes(8_000_000).toString('latin1');
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, body));
    const stream = client.request({ ':path': '/slow' });
    await new Promise((resolve) => stream.once('response', resolve));
    const connection = rig.upstream.connections.find(({ bytes }) => bytes.includes('/slow'));
    await until(() => (connection?.socket.writableLength ?? 0) > 1_000_000);
    const response = responseOf(stream);
    expect((await response).body.length).toBe(body.length);
  });

  test('takes a further request while 99 large responses wait for a client with large windows', async () => {
    const gallery = connectHttp2(rig.port, { settings: { initialWindowSize: 6 * 2 ** 20 } });
    const [image, body] = ['/image', 'x'.repeat(300_000)];
    let begun = 0;
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, got.target === image ? body : 'page'));
    // The connection's own window stays small, so the responses wait in the balancer.
    const images = Array.from({ length: 99 }, () =>
      gallery.request({ ':path': image }).once('response', () => begun++),
    );
    const responses = images.map(responseOf);
    await until(() => begun === images.length);
    expect(await ask(gallery, { ':path': '/' })).toMatchObject({ status: 200, body: 'page' });
    expect(new Set((await Promise.all(responses)).map((one) => one.body.length))).toEqual(new Set([body.length]));
    gallery.destroy();
  });
});

describe('a stopping balancer', () => {
  test('finishes a running request, sends GOAWAY to every client, and closes the connections', async () => {
    const stopping = await startHttp2Rig();
    const responses: (() => void)[] = [];
    stopping.upstream.script = (got, connection) => {
      responses.push(() => connection.send(responseTo(got, 'late')));
    };
    const [idle, busy] = [connectHttp2(stopping.port), connectHttp2(stopping.port)];
    const goaways: number[] = [];
    const ends = [idle, busy].map((session) => {
      session.on('goaway', (code) => goaways.push(code));
      return new Promise((resolve) => session.once('close', resolve));
    });
    await new Promise((resolve) => idle.once('remoteSettings', resolve));
    const response = ask(busy, { ':path': '/late' });
    await until(() => responses.length === 1);
    stopping.cluster.balancer?.stop(5_000);
    await until(() => goaways.length >= 2);
    for (const send of responses) send();
    expect(await response).toMatchObject({ body: 'late', isCut: false });
    await Promise.all(ends);
    expect(goaways.every((code) => code === constants.NGHTTP2_NO_ERROR)).toBe(true);
    await until(() => stopping.cluster.ended.length === 1);
    await stopping.close();
  });
});
