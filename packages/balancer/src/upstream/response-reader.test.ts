import { describe, expect, test } from 'vitest';
import { type BodyChunk, bufferOf } from '../connection/bytes.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { ResponseReader } from './response-reader.ts';

/** Parses a response from these pieces. Returns one line for each event, and the error if there is one. */
function read(pieces: readonly string[], { method = 'GET', isClosed = false } = {}): string {
  const seen: string[] = [];
  const reader = new ResponseReader({
    head: ({ head: { status, statusText: reason, lines } }) => seen.push(`${status} ${reason} ${lines.join('=')}`),
    data: (piece) => {
      // Joins body pieces, because their boundaries have no meaning.
      const last = seen.at(-1);
      if (last?.startsWith('body ')) seen[seen.length - 1] = last + bufferOf(piece).toString('latin1');
      else seen.push(`body ${bufferOf(piece).toString('latin1')}`);
    },
    end: () => seen.push('end'),
  });
  reader.begin(method);
  // Each read overwrites the last one.
  const buffer = Buffer.alloc(256);
  for (const piece of pieces) {
    const fault = reader.readBorrowed(buffer, buffer.write(piece, 'latin1'));
    if (fault !== null) return [...seen, `fault: ${fault}`].join(' | ');
  }
  if (isClosed) seen.push(reader.close() ? 'whole' : 'cut');
  return seen.join(' | ');
}

describe('a response in the fast lane', () => {
  test.each([
    ['HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok', '200 OK Content-Length=2 | body ok | end'],
    ['HTTP/1.1 200\r\nA:\t b\r\ncontent-length: 0\r\n\r\n', '200  A=b=content-length=0 | end'],
    ['HTTP/1.1 200 OK\nA: b\r\nContent-Length: 3\n\n\no\n', '200 OK A=b=Content-Length=3 | body \no\n | end'],
    ['HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No\r\n\r\n', '100 Continue  | 204 No  | end'],
    ['HTTP/1.1 204 No\r\nContent-Length: 5\r\n\r\n', '204 No  | end'],
    [
      'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\nA;b="c"\r\n0123456789\r\n0\r\nX: 1\r\n\r\n',
      '200 OK  | body abc0123456789 | end',
    ],
    [
      'HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx',
      '103 Early Hints Link=a | 200 OK Content-Length=1 | body x | end',
    ],
  ])('reads %j alike in one piece and byte by byte', (text, expected) => {
    expect(read([text])).toBe(expected);
    expect(read([...text])).toBe(expected);
  });

  test.each([
    ['kept', 2, ['X-User', 'a', 'Content-Length', '2'], 'aa'],
    ['kept, and incomplete', 3, ['X-User', 'a', 'Content-Length', '3'], 'aa'],
    ['released', 2, [], ''],
  ])('never shows the bytes of the next read: %s', (how, length, lines, body) => {
    const heads: ResponseHead[] = [];
    const chunks: BodyChunk[] = [];
    const reader = new ResponseReader({
      head: ({ head }) => heads.push(head),
      data: (chunk) => chunks.push(chunk),
      end: () => how === 'released' && heads[0]?.source?.release(),
    });
    const responseOf = (user: string) =>
      `HTTP/1.1 200 OK\r\nX-User: ${user}\r\nContent-Length: ${length}\r\n\r\n${user}${user}`;
    const buffer = Buffer.alloc(256);
    reader.begin('GET');
    reader.readBorrowed(buffer, buffer.write(responseOf('a')));
    buffer.write(responseOf('b'));
    expect([heads[0]?.lines, Buffer.concat(chunks.map(bufferOf)).toString()]).toEqual([lines, body]);
  });

  test('reads no body after HEAD, whatever the fields say', () => {
    expect(read(['HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n'], { method: 'HEAD' })).toBe(
      '200 OK Content-Length=9 | end',
    );
  });

  test('ends a body without framing with the connection, and treats one with a length as cut', () => {
    expect(read(['HTTP/1.1 200 OK\r\n\r\nab', 'c'], { isClosed: true })).toBe('200 OK  | body abc | end | whole');
    expect(read(['HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nab'], { isClosed: true })).toBe(
      '200 OK Content-Length=9 | body ab | cut',
    );
  });

  test.each([
    'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok!',
    'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok',
    'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\nok\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2 \r\nok\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nokk\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\nok\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n;a\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\ng\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0000000000002\r\nok\r\n',
    'HTTP/1.1 101 Switching Protocols\r\n\r\n',
    'HTTP/2.0 200 OK\r\nContent-Length: 0\r\n\r\n',
    'HTTP/1.1 200 OK\r\nX : 1\r\n\r\n',
    'HTTP/1.1 200 OK\r\nX: 1\nY: 2\r\n\r\n',
    'SSH-2.0-x\r\n',
  ])('rejects %j', (text) => {
    expect(read([text])).toMatch(/fault: /);
  });
});
