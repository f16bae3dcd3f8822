import { clientLimitsDefault } from '@limpet/config';
import type { SessionId } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import type { RequestHead } from '../http/request-head.ts';
import { withoutCookie } from '../http/request-head.ts';
import { loggedOf } from '../telemetry/access-log.ts';
import { type PlainHead, RequestReader } from './messages.ts';

const options = { headerName: null, trust: () => false, pseudonym: 'here', clientLimits: clientLimitsDefault };
const connect = () => new RequestReader({ address: '192.0.2.1', isSecure: false });
const read = (text: string, reader = connect(), end = text.length) =>
  reader.read(Buffer.from(text, 'latin1'), end, options);

function headOf(text: string): RequestHead {
  const plain = read(text);
  if (typeof plain === 'string') throw new Error(`no head, but ${plain}`);
  return plain.head;
}

describe('a request in the fast lane', () => {
  test('reads method, target, fields and body length, and leaves the bytes that follow', () => {
    const text = 'POST /a?b=%2e HTTP/1.1\r\nHost: a\r\nX-A:  1 2 \r\ncontent-length: 3\r\n\r\n';
    expect(read(`${text}abcGET / HTTP/1.1\r\n`)).toMatchObject({
      head: { method: 'POST', path: '/a?b=%2e', isLast: false },
      received: { text },
      bodyBytes: 3,
    });
    expect(headOf(text).lines.first('x-a')).toBe('1 2');
  });

  test.each([
    [
      'Host: a',
      'Referer: /from',
      'X-Forwarded-For: 192.0.2.9',
      'User-Agent: one',
      'user-agent: two',
      'X-Request-Id: 7',
    ],
    ['X-Request-Id:7 ', 'Referer: /from', 'User-Agent: one', 'Host: a'],
  ])('gives the access log its client and the first of each logged line: %s', (...lines) => {
    expect(loggedOf(headOf(`GET /a?b HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n`))).toEqual({
      method: 'GET',
      url: '/a?b',
      httpVersion: '1.1',
      address: '192.0.2.1',
      rawHeaders: ['referer', '/from', 'user-agent', 'one', 'x-request-id', '7'],
    });
  });

  test('understands a single Connection line with close or keep-alive', () => {
    const withValue = (value: string) => read(`GET / HTTP/1.1\r\nHost: a\r\nConnection: ${value}\r\n\r\n`);
    expect(withValue('Close')).toMatchObject({ head: { isLast: true } });
    expect(withValue('keep-alive')).toMatchObject({ head: { isLast: false } });
    expect(withValue('close, x')).toBe('careful');
    expect(withValue('close\r\nConnection: close')).toBe('careful');
  });

  test('asks for more bytes wherever a new or repeated head is cut', () => {
    const text = 'PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n';
    const reader = connect();
    for (const round of ['new', 'repeated']) {
      for (let at = 1; at < text.length; at++) expect(read(text, reader, at), `${round} ${at}`).toBe('more');
      expect(read(text, reader)).toMatchObject({ received: { text } });
    }
  });

  test('reuses the lines of the last request, unless a byte differs or they are too large to keep', () => {
    const reader = connect();
    const linesOf = (path: string, value: string) =>
      (read(`GET ${path} HTTP/1.1\r\nHost: a\r\nX: ${value}\r\n\r\n`, reader) as PlainHead).head.lines;
    expect(linesOf('/', '1')).toBe(linesOf('/other', '1'));
    expect(linesOf('/', '2').first('x')).toBe('2');
    expect(linesOf('/', 'x'.repeat(5_000))).not.toBe(linesOf('/', 'x'.repeat(5_000)));
  });

  test('accepts a byte in a known name or its value only if the grammar allows it', () => {
    const line = 'X-Known: 0123456789';
    for (let at = 0; at < line.length; at++) {
      for (let code = 0; code < 256; code++) {
        const changed = line.slice(0, at) + String.fromCharCode(code) + line.slice(at + 1);
        read(`GET / HTTP/1.1\r\nHost: a\r\n${line}\r\n\r\n`);
        const result = read(`GET / HTTP/1.1\r\nHost: a\r\n${changed}\r\n\r\n`);
        const [, name, value] = /^([!#$%&'*+.^_`|~\w-]+): *([!-~](?:[\t -~]*[!-~])?) *$/.exec(changed) ?? [];
        const got = typeof result === 'string' ? result : result.head.lines.list.slice(0, 2);
        expect(got, `${code} at ${at}`).toEqual(name === undefined ? 'careful' : [name, value]);
      }
    }
  });

  test('keeps the lazy fields of a head when a cookie is removed', () => {
    const { head } = read('GET /a HTTP/1.1\r\nHost: a\r\nAccept: b\r\nCookie: s=1; t=2\r\n\r\n') as PlainHead;
    expect(withoutCookie(head, '1' as SessionId)).toMatchObject({ path: '/a', accept: 'b', cookie: 't=2' });
  });

  test.each([
    'GET http://a/ HTTP/1.1\r\nHost: a\r\n\r\n',
    'GET * HTTP/1.1\r\nHost: a\r\n\r\n',
    'GET /# HTTP/1.1\r\nHost: a\r\n\r\n',
    'GET  / HTTP/1.1\r\nHost: a\r\n\r\n',
    'GET / HTTP/1.0\r\nHost: a\r\n\r\n',
    'TRACE / HTTP/1.1\r\nHost: a\r\n\r\n',
    'get / HTTP/1.1\r\nHost: a\r\n\r\n',
    '\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n',
    'GET / HTTP/1.1\nHost: a\n\n',
    'GET / HTTP/1.1\r\nHost: a\r\n folded\r\n\r\n',
    'GET / HTTP/1.1\r\nHost : a\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nX: \xe9\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nX: a\rb\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nX: a\0\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nX:\t1\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nno colon\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\n: no name\r\n\r\n',
    'POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n',
    'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\na',
    'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\na',
    'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 65537\r\n\r\na',
    'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: a\r\nTE: trailers\r\n\r\n',
    '\x16\x03\x01',
    'OPTMONS /%2e',
    'GOT',
    'GET x',
    'GET /\x01',
    'GET / TTP/1.1\r',
  ])('leaves %j to the careful lane', (text) => {
    expect(read(text)).toBe('careful');
  });
});
