import { describe, expect, test } from 'vitest';
import { readHttp2Head } from './http2-request.ts';

/** These header lists bypass nghttp2, so they test that the balancer repeats its checks. */

const peer = { address: '192.0.2.1', isSecure: true };
const pseudo = [':method', 'GET', ':scheme', 'https', ':authority', 'a', ':path', '/'];
const read = (list: readonly string[], isEnded = true) => readHttp2Head(list, isEnded, peer);
const replaced = (name: string, value: string) => pseudo.with(pseudo.indexOf(name) + 1, value);

test('converts an HTTP/2 head with Host first, the fields in order and the cookies joined', () => {
  expect(read([...pseudo, 'x-one', '1', 'cookie', 'a=1', 'x-one', '2', 'cookie', 'b=2'])).toEqual({
    method: 'GET',
    url: '/',
    httpVersion: '2.0',
    rawHeaders: ['Host', 'a', 'x-one', '1', 'cookie', 'a=1; b=2', 'x-one', '2'],
    body: 'ended',
    ...peer,
  });
});

test('trims the spaces and tabs around a value, as HTTP/1.1 does', () => {
  const fields = ['authorization', 'Bearer abc ', 'x-one', '\t 1', 'cookie', 'a=1; ', 'x-two', ' '];
  expect(read([...pseudo, ...fields])).toMatchObject({
    rawHeaders: ['Host', 'a', 'authorization', 'Bearer abc', 'x-one', '1', 'cookie', 'a=1;', 'x-two', ''],
  });
});

test('accepts Host in place of :authority, or equal to it', () => {
  const plain = [...pseudo.slice(0, 4), ...pseudo.slice(6)];
  for (const list of [
    [...plain, 'host', 'a'],
    [...pseudo, 'host', 'A'],
  ]) {
    expect(read(list)).toMatchObject({ rawHeaders: ['Host', list === plain ? 'A' : 'a'] });
  }
});

describe('an invalid HTTP/2 head', () => {
  test.each<[string, readonly string[]]>([
    ['a pseudo-header field after a field', ['x-one', '1', ...pseudo]],
    ['a pseudo-header field after Host', ['host', 'a', ...pseudo]],
    ['a pseudo-header field twice', [...pseudo, ':path', '/']],
    ['an unknown one', [...pseudo, ':protocol', 'websocket']],
    ['none', []],
    ['upper case', [...pseudo, 'X-One', '1']],
    ['a colon in a name', [...pseudo, 'x-one:', '1']],
    ['a space in a name', [...pseudo, 'x one', '1']],
    ['a line break in a name', [...pseudo, 'x\r\ny', '1']],
    ['an empty name', [...pseudo, '', '1']],
    ['CR LF in a value', [...pseudo, 'x-one', '1\r\nx-two: 2']],
    ['LF in a value', [...pseudo, 'x-one', '1\n']],
    ['CR at the end of a value', [...pseudo, 'x-one', '1\r']],
    ['NUL in a value', [...pseudo, 'x-one', '\0']],
    ['connection', [...pseudo, 'connection', 'close']],
    ['proxy-connection', [...pseudo, 'proxy-connection', 'close']],
    ['keep-alive', [...pseudo, 'keep-alive', '1']],
    ['upgrade', [...pseudo, 'upgrade', 'h2c']],
    ['transfer-encoding', [...pseudo, 'transfer-encoding', 'chunked']],
    ['te: gzip', [...pseudo, 'te', 'gzip']],
    ['another Host', [...pseudo, 'host', 'b']],
    ['two Host', [...pseudo, 'host', 'a', 'host', 'a']],
    ['scheme http', replaced(':scheme', 'http')],
    ['a method with a space', replaced(':method', 'GET /')],
    ['a path with bytes above ASCII', replaced(':path', '/caf\xe9')],
    ['a path with a space', replaced(':path', '/ HTTP/1.1')],
    ['a path with a line break', replaced(':path', '/\r\n')],
    ['an address as path', replaced(':path', 'http://b/')],
  ])('is refused: %s', (_, list) => {
    expect(read(list)).toMatchObject({ kind: 'refused', code: 'LIMPET_BAD_REQUEST' });
  });

  test.each([
    ['CONNECT', 'LIMPET_METHOD'],
    ['BREW', 'LIMPET_METHOD_UNKNOWN'],
  ])('is refused: %s', (method, code) => {
    expect(read(replaced(':method', method))).toMatchObject({ kind: 'refused', code });
  });
});
