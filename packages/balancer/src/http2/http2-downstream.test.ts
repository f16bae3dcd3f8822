import { connect, constants, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { renderPage } from '../http/page.ts';
import { Http2Downstream } from './http2-downstream.ts';

const closing: (() => void)[] = [];
afterEach(() => {
  for (const close of closing.splice(0).reverse()) close();
});

/** A new stream with an incomplete request, and its Downstream. */
async function arrive(
  isAlone = false,
): Promise<{ readonly stream: ServerHttp2Stream; readonly down: Http2Downstream }> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  session.on('error', () => {});
  const request = session.request({ ':method': 'POST', ':path': '/' });
  request.on('error', () => {});
  request.resume();
  const stream = await new Promise<ServerHttp2Stream>((resolve) => server.once('stream', resolve));
  stream.on('error', () => {});
  stream.session?.on('error', () => {});
  closing.push(
    () => server.close(),
    () => session.destroy(),
    () => stream.session?.destroy(),
  );
  return { stream, down: new Http2Downstream(stream, { stream, bytesRead: 0, isWhole: false }, false, () => isAlone) };
}

type End = (stream: ServerHttp2Stream) => void;
const ends: readonly (readonly [string, End])[] = [
  ['the session is destroyed', ({ session }) => session?.destroy()],
  [
    'the session is destroyed for a fault',
    ({ session }) => session?.destroy(new Error('too much'), constants.NGHTTP2_ENHANCE_YOUR_CALM),
  ],
  ['the stream is reset', (stream) => stream.close(constants.NGHTTP2_CANCEL)],
  ['the stream is destroyed', (stream) => void stream.destroy()],
];

/** The calls of a response, in order. The stream may end before any of them. */
const steps: readonly (readonly [string, (down: Http2Downstream) => unknown])[] = [
  ['an interim answer', (down) => down.interim(103, ['link', '</a>'])],
  ['the head', (down) => down.head(200, '', ['x-one', '1'])],
  ['a piece', (down) => down.write(Buffer.alloc(100_000))],
  ['a borrowed piece', (down) => down.writeBorrowed(Buffer.alloc(100_000))],
  ['the end', (down) => down.end()],
  ['a page instead', (down) => down.breakOff(renderPage('LIMPET_REQUEST_TIMEOUT', { accept: '' }))],
  ['a cut', (down) => down.cut()],
];

test.each(ends)('throws nothing after %s in the middle of an HTTP/2 response', async (_, end) => {
  for (let before = 0; before <= steps.length; before += 1) {
    const { stream, down } = await arrive();
    const closed = new Promise((resolve) => stream.once('close', resolve));
    for (const [, step] of steps.slice(0, before)) step(down);
    end(stream);
    const thrown: string[] = [];
    const takeAll = (when: string): void => {
      for (const [name, step] of steps) {
        try {
          step(down);
        } catch (error) {
          thrown.push(`${name}, ${when}, after ${before} steps: ${error}`);
        }
      }
    };
    takeAll('at once');
    await closed;
    takeAll('once closed');
    expect(thrown).toEqual([]);
  }
});

test.each([
  ['frame by frame beside other streams', 'write', false, [16_384, 16_384, 16_384, 10_848]],
  ['at once if its stream is alone', 'write', true, [60_000]],
  ['frame by frame beside other streams', 'writeBorrowed', false, [16_384, 16_384, 16_384, 10_848]],
  ['at once if its stream is alone', 'writeBorrowed', true, [60_000]],
] as const)('writes a piece %s, with %s', async (_, method, isAlone, lengths) => {
  const { stream, down } = await arrive(isAlone);
  const pieceLengths: number[] = [];
  const write = stream._write.bind(stream);
  stream._write = (piece, encoding, done) => {
    pieceLengths.push(piece.length);
    write(piece, encoding, done);
  };
  down.head(200, '', []);
  down[method](Buffer.alloc(60_000));
  down.end();
  await new Promise((resolve) => stream.once('finish', resolve));
  expect(pieceLengths).toEqual(lengths);
});
