import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { normalizeHead, readHeadsFirst } from '../upstream/normalize-head.ts';
import { frameResponse } from './response-head.ts';

const fault = (why: string) => ({ kind: 'fault', why });

test.each([
  ['a length', 'GET', 200, ['5'], [], { kind: 'length', bytes: 5 }],
  ['chunks', 'GET', 200, [], ['Chunked'], { kind: 'chunked' }],
  ['a length beside chunks', 'GET', 200, ['5'], ['chunked'], { kind: 'chunked' }],
  ['a length that is none beside chunks', 'GET', 200, ['x'], ['chunked'], { kind: 'chunked' }],
  ['the same length twice', 'GET', 200, ['5', '5'], [], { kind: 'length', bytes: 5 }],
  ['a list of the same length', 'GET', 999, ['5, 5'], [], { kind: 'length', bytes: 5 }],
  ['neither', 'GET', 200, [], [], { kind: 'until-close' }],
  ['lengths that differ', 'GET', 200, ['5', '6'], [], fault('its Content-Length')],
  ['a length of two words', 'GET', 200, ['1 2'], [], fault('its Content-Length')],
  ['gzip and chunks', 'GET', 200, [], ['gzip, chunked'], fault('its Transfer-Encoding is not the one word chunked')],
  ['chunks twice', 'GET', 200, [], ['chunked', 'chunked'], fault('its Transfer-Encoding is not the one word chunked')],
  ['anything behind HEAD', 'HEAD', 200, ['5', '6'], ['gzip'], { kind: 'none' }],
  ['anything in a 304', 'GET', 304, ['5'], ['chunked'], { kind: 'none' }],
] as const)('decides the framing of a response: %s', (_, method, status, lengths, codings, framing) => {
  expect(frameResponse(method, status, lengths, codings)).toEqual(framing);
});

const head = (...lines: readonly string[]): string => ['HTTP/1.1 200 OK', ...lines].join('\r\n');

test.each([
  ['one framing: as it is', 'GET', ['content-length:5', 'X: 1'], ['content-length:5', 'X: 1']],
  [
    'a length beside chunks: the chunks',
    'GET',
    ['Content-Length: 5', 'X:  1', 'TE: x', 'Transfer-Encoding: chunked'],
    ['X:  1', 'TE: x', 'Transfer-Encoding: chunked'],
  ],
  [
    'the same length twice: once',
    'GET',
    ['Content-Length: 5', 'X: 1', 'content-length: 5'],
    ['X: 1', 'Content-Length: 5'],
  ],
  [
    'lengths that differ: left to the parser',
    'GET',
    ['Content-Length: 5', 'Content-Length: 6'],
    ['Content-Length: 5', 'Content-Length: 6'],
  ],
  ['the same behind HEAD: none', 'HEAD', ['Content-Length: 5', 'Content-Length: 6'], []],
  [
    'another coding: left to the parser',
    'GET',
    ['Content-Length: 5', 'Transfer-Encoding: x'],
    ['Content-Length: 5', 'Transfer-Encoding: x'],
  ],
  [
    'a folded line: left to the parser',
    'GET',
    ['Content-Length: 5', ' 5', 'Transfer-Encoding: chunked'],
    ['Content-Length: 5', ' 5', 'Transfer-Encoding: chunked'],
  ],
])('normalizes the head before the parser gets it: %s', (_, method, lines, plain) => {
  expect(normalizeHead(method, head(...lines))).toBe(head(...plain));
});

test.each([['HTTP/1.1 103'], ['HTTP/1.1 103 Early Hints'], ['HTTP/1.0 102 ']])(
  'also normalizes the head that follows %s',
  (interim) => {
    const socket = new Readable({ read: () => {} }) as Socket;
    readHeadsFirst(socket).begin('GET', false);
    const challenge = 'HTTP/1.0 401 No\r\nWWW-Authenticate: NTLM\r\nContent-Length: 2';
    socket.push(Buffer.from(`${interim}\r\n\r\n${challenge}\r\nContent-Length: 2\r\n\r\nab`));
    socket.push(null);
    const plain =
      'HTTP/1.0 401 No\r\nWWW-Authenticate: NTLM\r\nContent-Length: 2\r\nlimpet-repaired: 1\r\nConnection: close';
    expect(String(socket.read(socket.readableLength))).toBe(`${interim}\r\n\r\n${plain}\r\n\r\nab`);
  },
);
