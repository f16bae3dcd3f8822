import { describe, expect, test } from 'vitest';
import { answering, request, responseHead, seenHead } from '../rig/duties.ts';
import { respondWithTarget, responseTo } from '../rig/recording-upstream.ts';
import { rigLimits } from '../rig/rig.ts';
import { rigOfFile } from '../rig/rig-of-file.ts';
import { valuesOf } from '../rig/strict-reader.ts';

/**
 * What an intermediary owes an answer (RFC 9110, 9112). Every test compares the bytes that the client received; the numbers are those of test/http/README.md.
 */

const rig = await rigOfFile();

describe('the balancer', () => {
  test('forwards interim responses in order with their fields, except 100 and internal lines', async () => {
    rig.upstream.script = (got, connection) =>
      connection.send(
        'HTTP/1.1 102 Processing\r\n\r\n' +
          'HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload, <b>; odd="\xe9"\r\nX-Hint: 1\r\nlimpet-view: 1.1\r\n\r\n' +
          'HTTP/1.1 103 x\r\nX-No-Link: 1\r\n\r\n' +
          responseTo(got, 'ok'),
      );
    const client = await rig.ask(request('/d16'));
    expect(client.text.slice(0, client.text.indexOf('HTTP/1.1 200'))).toBe(
      'HTTP/1.1 102 Processing\r\n\r\n' +
        'HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload, <b>; odd="\xe9"\r\nX-Hint: 1\r\n\r\n' +
        'HTTP/1.1 103 Early Hints\r\nX-No-Link: 1\r\n\r\n',
    );
    expect(client.response?.body).toBe('ok');
  });

  test('forwards no interim response to HTTP/1.0, and sixteen of ten thousand otherwise', async () => {
    const flood = 'HTTP/1.1 102 Processing\r\n\r\n'.repeat(10_000);
    rig.upstream.script = (got, connection) => connection.send(flood + responseTo(got, 'ok'));
    const old = await rig.ask(request('/d16', [], 'GET', '', '1.0'));
    expect([old.responses.interims.length, old.response?.body]).toEqual([0, 'ok']);
    const client = await rig.ask(request('/d16'));
    expect([client.responses.interims.length, client.response?.body]).toEqual([16, 'ok']);
  });

  test("responds with 502 to a worker's nonsense and with 503 to its silence, and never lets a 421 out", async () => {
    rig.upstream.script = (_, connection) => connection.send('SSH-2.0-x\r\n');
    expect((await rig.ask(request('/d22', [], 'POST'))).response?.status).toBe(502);
    const before = rig.upstream.requests.length;
    rig.upstream.script = (got, connection) =>
      connection.send(responseTo(got, '', ['limpet-verdict: not-executed'], '421 Misdirected Request'));
    const { response } = await rig.ask(request('/d22', [], 'POST'));
    expect([response?.status, valuesOf(response?.fields ?? [], 'retry-after')]).toEqual([503, ['1']]);
    expect(rig.upstream.requests.length - before).toBe(4);
  });

  test.each([
    ['a length', ['Content-Length: 100000'], 'x'.repeat(70_000)],
    ['chunks', ['Transfer-Encoding: chunked'], '3\r\nabc\r\n5\r\nde'],
    ['chunks without the last', ['Transfer-Encoding: chunked'], '3\r\nabc\r\n'],
  ])('leaves a response incomplete that is cut in its middle, framed by %s', async (_, lines, body) => {
    rig.upstream.script = (got, connection) => {
      connection.send(responseHead(got, lines) + body);
      setImmediate(() => connection.socket.end());
    };
    const client = rig.client();
    client.send(request('/d23', [], 'POST'));
    await client.closed();
    expect(client.responses.rest).toBe('incomplete');
    expect(client.text).toMatch(/^HTTP\/1\.1 200 OK\r\n/);
  });

  test("ends the client's connection with a response that ends with the worker's", async () => {
    rig.upstream.script = (got, connection) => {
      connection.send(`${responseHead(got, [])}all of it`);
      connection.socket.end();
    };
    const client = await rig.ask(request('/d23'));
    expect(seenHead(client)).toEqual(['HTTP/1.1 200 OK']);
    expect(client.text).toMatch(/\r\nConnection: close\r\n/);
    expect(client.response?.body).toBe('all of it');
  });

  test.each([
    ['HEAD', 'HEAD', '200 OK', ['Content-Length: 5'], ['Content-Length: 5']],
    ['HEAD with a coding', 'HEAD', '200 OK', ['Transfer-Encoding: chunked'], []],
    ['204 with a length', 'GET', '204 No Content', ['Content-Length: 0'], []],
    ['204 with a coding', 'GET', '204 No Content', ['Transfer-Encoding: chunked'], []],
    [
      '304 with the length of another answer',
      'GET',
      '304 Not Modified',
      ['Content-Length: 5', 'ETag: "a"'],
      ['Content-Length: 5', 'ETag: "a"'],
    ],
  ])('sends no body, and only the framing that is allowed: %s', async (_, method, status, lines, seen) => {
    rig.upstream.script = (got, connection) => connection.send(responseHead(got, lines, status));
    const client = await rig.ask(request('/d27', [], method));
    expect(seenHead(client)).toEqual([`HTTP/1.1 ${status}`, ...seen]);
    expect(client.response?.body).toBe('');
    rig.upstream.script = respondWithTarget;
    expect((await rig.ask(request('/after'))).response?.body).toBe('GET /after');
  });

  test.each([
    ['HEAD', 'HEAD', '200 OK', ['Content-Length: 5', 'Transfer-Encoding: chunked'], []],
    [
      'HEAD, the same length twice',
      'HEAD',
      '200 OK',
      ['Content-Length: 5', 'Content-Length: 5'],
      ['Content-Length: 5'],
    ],
    ['HEAD, lengths that differ', 'HEAD', '200 OK', ['Content-Length: 5', 'Content-Length: 6'], []],
    ['304', 'GET', '304 Not Modified', ['Content-Length: 5', 'Transfer-Encoding: chunked'], []],
  ])('lets none of several framings mislead the client: %s', async (_, method, status, lines, seen) => {
    rig.upstream.script = (got, connection) => connection.send(responseHead(got, lines, status));
    const client = await rig.ask(request('/d27', [], method));
    expect(seenHead(client)).toEqual([`HTTP/1.1 ${status}`, ...seen]);
  });

  test('frames a response to an upload by its chunks if it also has a length, on a reused connection', async () => {
    const both = ['Content-Length: 999', 'Transfer-Encoding: chunked'];
    rig.upstream.script = (got, connection) => connection.send(`${responseHead(got, both)}3\r\nabc\r\n0\r\n\r\n`);
    for (let times = 0; times < 2; times += 1) {
      const client = await rig.ask(request('/d10', ['Content-Length: 70000'], 'POST', 'x'.repeat(70_000)));
      expect([client.response?.status, client.response?.body]).toEqual([200, 'abc']);
      expect(client.text).not.toContain('999');
    }
  });

  test('relays a response head of exactly the limit, and gives 502 for one byte more', async () => {
    const bytesOf = (head: string): number => head.length - head.indexOf('\r\n') - '\r\n\r\n'.length;
    for (const [more, status] of [
      [0, 200],
      [1, 502],
    ] as const) {
      rig.upstream.script = (got, connection) => {
        const rest = rigLimits.answerHeadBytes + more - bytesOf(responseHead(got, ['Content-Length: 0', 'X: ']));
        connection.send(responseHead(got, ['Content-Length: 0', `X: ${'x'.repeat(rest)}`]));
      };
      expect((await rig.ask(request('/', [], 'POST'))).response?.status).toBe(status);
    }
  });

  test('adds a missing Date, and keeps one that is there', async () => {
    answering(rig, []);
    const without = await rig.ask(request('/d28'));
    expect(Math.abs(Date.parse(valuesOf(without.response?.fields ?? [], 'date')[0] ?? '') - Date.now())).toBeLessThan(
      60_000,
    );
    answering(rig, ['date: yesterday']);
    const own = await rig.ask(request('/d28'));
    expect(valuesOf(own.response?.fields ?? [], 'date')).toEqual(['yesterday']);
  });

  test('forwards fields byte for byte and thirty Set-Cookie apart, and removes those for one connection', async () => {
    const kept = [
      'x-DUP: 2',
      ...Array.from({ length: 30 }, (_, at) => `Set-Cookie: c${at}=1, Expires=x`),
      'WWW-Authenticate: Basic realm="a, b", Digest x="\xe9"',
      'X-Dup: 1',
      'set-cookie: last',
      'Content-Encoding: br',
      'ETag: W/"x"',
      'Warning: 214',
      'Server: app',
      'Via: 1.1 inner',
    ];
    const lines = [
      ...kept.slice(0, 9),
      'Connection: keep-alive, X-Listed, Set-Cookie',
      'Keep-Alive: timeout=1',
      'X-Listed: 1',
      'Proxy-Authenticate: Basic',
      'Upgrade: h2c',
      'Trailer: X',
      'limpet-verdictless: 1',
      'Limpet-Outcome: forged',
      ...kept.slice(9),
    ];
    answering(rig, lines);
    expect(seenHead(await rig.ask(request('/d31')))).toEqual(['HTTP/1.1 200 OK', ...kept, 'Content-Length: 2']);
  });

  test('never turns the trailers of a response into fields', async () => {
    rig.upstream.script = (got, connection) =>
      connection.send(
        `${responseHead(got, ['Transfer-Encoding: chunked'])}3\r\nabc\r\n0\r\nSet-Cookie: late=1\r\n\r\n`,
      );
    const client = await rig.ask(request('/d15'));
    expect([client.response?.body, client.response?.trailers]).toEqual(['abc', []]);
    expect(client.text).not.toContain('late');
  });

  test('keeps a reason phrase, unless it has more than ASCII', async () => {
    for (const [status, seen] of [
      ['201 All is well', '201 All is well'],
      ['200 Tr\xe8s bien', '200 OK'],
      ['299 ', '299 unknown'],
      ['200 \x1b[31mred', '200 OK'],
    ] as const) {
      answering(rig, [], 'ok', status);
      expect(seenHead(await rig.ask(request('/reason')))[0], status).toBe(`HTTP/1.1 ${seen}`);
    }
  });
});
