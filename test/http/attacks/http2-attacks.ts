import type { Rng } from '../../sim/machine/rng.ts';
import {
  block,
  type Field,
  type FrameType,
  flags,
  frame,
  get,
  headers,
  preface,
  request,
  types,
  uint32,
} from '../rig/http2-frames.ts';
import { type Attack, type Attacks, type Line, leave, moment, randomBytes } from './line.ts';

/** On HTTP/2, frame by frame. */

const pages = ['/', '/api/me', '/api/counter', '/nowhere', '/slow?ms=30', '/sse?ms=20', '/long-poll?ms=200'];
const acknowledge = frame('settings', 0, Buffer.alloc(0), flags.ack);
/** SETTINGS_INITIAL_WINDOW_SIZE. */
const windowOf = (bytes: number): Buffer => frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), uint32(bytes)]));
const reset = (stream: number, code = 8): Buffer => frame('reset', stream, uint32(code));
const list = (count: number, make: (at: number) => Buffer): Buffer =>
  Buffer.concat(Array.from({ length: count }, (_, at) => make(at)));
/** The stream of a client's request, by its number from 0. */
const streamOf = (at: number): number => 2 * at + 1;

const drawGet = (stream: number, rng: Rng): Buffer => headers(stream, get(rng.pick(pages)));
const drawPost = (stream: number, rng: Rng): Buffer =>
  Buffer.concat([
    headers(stream, request('POST', rng.pick(['/upload', '/append', '/api/counter'])), flags.none),
    frame('data', stream, Buffer.alloc(rng.int(16_000), 'x')),
  ]);
const drawRequest = (stream: number, rng: Rng): Buffer =>
  rng.chance(0.3) ? drawPost(stream, rng) : drawGet(stream, rng);

/** Speaks HTTP/2 up to the first request, then does `what`, and leaves. */
const overHttp2 =
  (what: (line: Line, rng: Rng) => Promise<void> | void): Attack =>
  async (line, rng) => {
    await line.open(rng, { ALPNProtocols: ['h2'] });
    line.send(Buffer.concat([preface, acknowledge]));
    await what(line, rng);
    await leave(line, rng);
  };

/** Sends frames in several pieces, cut anywhere. */
async function sendInPieces(line: Line, bytes: Buffer, rng: Rng): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    const next = at + 1 + rng.int(bytes.length);
    line.send(bytes.subarray(at, next));
    at = next;
    await moment(rng);
  }
}

const badFields: readonly (readonly Field[])[] = [
  [],
  [[':status', '200']],
  get('/', [[':path', '/']]),
  get('/', [['connection', 'close']]),
  get('/', [['transfer-encoding', 'chunked']]),
  get('/', [['X-Upper', '1']]),
  get('/', [['x', 'a\r\nb: c']]),
  get('/', [['content-length', '5']]),
  request('GET / HTTP/1.1', '/'),
  request('GET', '* HTTP/1.1\r\n'),
  get('/', [['x-large', 'x'.repeat(15_000)]]),
  Array.from({ length: 1_200 }, (_, at): Field => [`x-${at}`, '1']),
];

function drawBadHead(stream: number, rng: Rng): Buffer {
  if (rng.chance(0.6)) return headers(stream, rng.pick(badFields), rng.pick([flags.none, flags.endStream]));
  // A block that is none; with flags that say there is padding and a priority in it.
  return frame('headers', stream, randomBytes(rng, 200), rng.int(256));
}

const drawStream = (rng: Rng): number => rng.pick([0, 1, 2, 3, 5, 2 ** 31 - 1, 2 ** 32 - 1, rng.int(2 ** 31)]);

function drawFrame(rng: Rng): Buffer {
  const names = Object.keys(types) as FrameType[];
  const made = frame(rng.pick(names), drawStream(rng), randomBytes(rng, 64), rng.int(256));
  // Of a type that nobody knows, or longer or shorter than it says.
  if (rng.chance(0.2)) made.writeUInt8(rng.int(256), 3);
  if (rng.chance(0.2)) made.writeUIntBE(rng.int(2 ** 24), 0, 3);
  return made;
}

export const http2Attacks: Attacks = {
  'HTTP/2: no preface': async (line, rng) => {
    await line.open(rng, { ALPNProtocols: ['h2'] });
    line.send(rng.chance(0.5) ? 'GET / HTTP/1.1\r\nHost: a\r\n\r\n' : preface.subarray(0, rng.int(preface.length)));
    await leave(line, rng);
  },
  'HTTP/2: frames of any kind': overHttp2((line, rng) =>
    sendInPieces(
      line,
      list(1 + rng.int(30), () => drawFrame(rng)),
      rng,
    ),
  ),
  'HTTP/2: requests cut anywhere': overHttp2(async (line, rng) => {
    const bytes = list(1 + rng.int(5), (at) => drawRequest(streamOf(at), rng));
    await sendInPieces(line, bytes.subarray(0, rng.int(bytes.length)), rng);
  }),
  'HTTP/2: opened and reset at once': overHttp2((line, rng) => {
    const one = (at: number): Buffer => Buffer.concat([drawGet(streamOf(at), rng), reset(streamOf(at), rng.int(14))]);
    line.send(list(20 + rng.int(700), one));
  }),
  'HTTP/2: reset before the answer': overHttp2(async (line, rng) => {
    const count = 1 + rng.int(50);
    line.send(list(count, (at) => drawRequest(streamOf(at), rng)));
    await moment(rng);
    line.send(list(count, (at) => reset(streamOf(at))));
  }),
  'HTTP/2: reset by what the server must reset': overHttp2(async (line, rng) => {
    const count = 1 + rng.int(90);
    line.send(list(count, (at) => drawRequest(streamOf(at), rng)));
    await moment(rng);
    line.send(list(count, (at) => frame('windowUpdate', streamOf(at), uint32(rng.pick([0, 2 ** 31 - 1])))));
  }),
  'HTTP/2: SETTINGS': overHttp2((line, rng) => {
    const one = (): Buffer => Buffer.concat([Buffer.from([0, rng.int(10)]), uint32(rng.int(2 ** 32))]);
    const make = rng.pick([() => windowOf(rng.int(2 ** 16)), () => acknowledge, () => frame('settings', 0, one())]);
    line.send(list(50 + rng.int(2_000), make));
  }),
  'HTTP/2: PING': overHttp2((line, rng) => {
    if (rng.chance(0.5)) line.socket.pause();
    line.send(list(50 + rng.int(2_000), () => frame('ping', 0, Buffer.alloc(8))));
  }),
  'HTTP/2: PRIORITY': overHttp2((line, rng) => {
    line.send(list(50 + rng.int(2_000), () => frame('priority', drawStream(rng), Buffer.from([0, 0, 0, 1, 9]))));
  }),
  'HTTP/2: bad heads': overHttp2((line, rng) => {
    const stream = (at: number): number => (rng.chance(0.1) ? drawStream(rng) : streamOf(at));
    line.send(list(1 + rng.int(120), (at) => drawBadHead(stream(at), rng)));
  }),
  'HTTP/2: CONTINUATION without an end': overHttp2(async (line, rng) => {
    const fields = block(get('/'));
    line.send(frame('headers', 1, fields, flags.endStream));
    const more = rng.pick([Buffer.alloc(0), block([['x-more', 'x'.repeat(rng.int(2_000))]])]);
    for (let rounds = 1 + rng.int(20); rounds > 0; rounds--) {
      line.send(list(50, () => frame('continuation', 1, more)));
      await moment(rng);
    }
    if (rng.chance(0.3)) line.send(drawRequest(3, rng));
  }),
  'HTTP/2: GOAWAY': overHttp2(async (line, rng) => {
    const count = 1 + rng.int(20);
    line.send(list(count, (at) => drawRequest(streamOf(at), rng)));
    await moment(rng);
    line.send(frame('goaway', 0, Buffer.concat([uint32(drawStream(rng)), uint32(rng.int(14))])));
    if (rng.chance(0.5)) line.send(drawRequest(streamOf(count), rng));
  }),
  'HTTP/2: a window of 0, then left': overHttp2(async (line, rng) => {
    line.send(windowOf(0));
    const count = 1 + rng.int(20);
    line.send(list(count, (at) => headers(streamOf(at), get(`/stream?mb=${1 + rng.int(2)}`))));
    await moment(rng);
    if (rng.chance(0.3)) line.send(frame('windowUpdate', 0, uint32(2 ** 31 - 1)));
    if (rng.chance(0.3)) line.send(windowOf(2 ** 31 - 1));
    if (rng.chance(0.5)) line.send(list(count, (at) => reset(streamOf(at))));
  }),
  'HTTP/2: left in the middle of answers': overHttp2(async (line, rng) => {
    line.send(list(1 + rng.int(8), (at) => headers(streamOf(at), get('/stream?mb=1'))));
    await line.answered();
    if (rng.chance(0.5)) line.socket.pause();
  }),
  'HTTP/2: CONNECT': overHttp2(async (line, rng) => {
    const extended: readonly Field[] = [[':protocol', 'websocket'], ...request('CONNECT', '/echo')];
    const plain: readonly Field[] = [
      [':method', 'CONNECT'],
      [':authority', 'a:443'],
    ];
    line.send(headers(1, rng.pick([plain, extended]), flags.none));
    await moment(rng);
    line.send(frame('data', 1, randomBytes(rng, 2_000)));
  }),
  'HTTP/2: more after the end of a stream': overHttp2(async (line, rng) => {
    line.send(drawGet(1, rng));
    await moment(rng);
    const late = [
      frame('data', 1, randomBytes(rng, 2_000)),
      drawGet(1, rng),
      frame('headers', 1, block([['x-late', '1']]), flags.endHeaders | flags.endStream),
      frame('data', 3, Buffer.from('idle')),
      frame('data', 0, Buffer.from('none')),
    ];
    line.send(list(1 + rng.int(150), () => rng.pick(late)));
  }),
  'HTTP/2: bodies that are not what the head says': overHttp2(async (line, rng) => {
    const fields = request('POST', '/upload', [['content-length', String(rng.int(100_000))]]);
    line.send(headers(1, fields, flags.none));
    for (let count = rng.int(8); count > 0; count--) {
      line.send(frame('data', 1, Buffer.alloc(rng.int(16_000))));
      await moment(rng);
    }
    const end = [
      frame('data', 1, Buffer.alloc(0), flags.endStream),
      headers(1, [['x', '1']]),
      headers(1, get('/')),
      reset(1, 0),
    ];
    line.send(rng.pick(end));
  }),
};
