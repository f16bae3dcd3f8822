import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { SocketWriter } from '../connection/bytes.ts';
import { ResponseWriter } from './messages.ts';

const head = 'HTTP/1.1 200 OK\r\nDate: d\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n';

/** A response of unknown length that has begun, and the writes to its socket. */
function beginStream(): { readonly response: ResponseWriter; readonly writes: readonly string[] } {
  const writes: string[] = [];
  const socket = new Writable({
    write(chunk: Buffer, _, done) {
      writes.push(chunk.toString('latin1'));
      done();
    },
  });
  const response = new ResponseWriter(new SocketWriter(socket as Socket), { method: 'GET', isLast: false }, 0);
  response.head(200, 'OK', ['Date', 'd']);
  response.flush();
  return { response, writes };
}

test('sends a short chunked response that is complete in one write', async () => {
  const { response, writes } = beginStream();
  response.write(Buffer.from('a'));
  response.write(Buffer.from('bc'));
  response.end();
  await turn();
  expect(writes).toEqual([`${head}1\r\na\r\n2\r\nbc\r\n0\r\n\r\n`]);
});

test('sends the first event of a stream in the same turn, and later ones at once', async () => {
  const { response, writes } = beginStream();
  response.write(Buffer.from('a'));
  await turn();
  response.write(Buffer.from('b'));
  expect(writes).toEqual([`${head}1\r\na\r\n`, '1\r\nb\r\n']);
});

test('gives the client of an aborted response what has arrived, without an end', () => {
  const { response, writes } = beginStream();
  response.write(Buffer.from('a'));
  response.cut();
  expect(writes).toEqual([`${head}1\r\na\r\n`]);
});

test.each([20_000, 100_000])('a chunk of %i bytes follows those that wait', (length) => {
  const { response, writes } = beginStream();
  response.write(Buffer.from('a'));
  response.write(Buffer.alloc(length, 'b'));
  expect(writes.join('')).toBe(`${head}1\r\na\r\n${length.toString(16)}\r\n${'b'.repeat(length)}\r\n`);
});
