import { type ClientHttp2Session, constants } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientLimitsDefault } from '@limpet/config';
import { nodeIdAt } from '@limpet/core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  clientIdleMs,
  controlFramesMax,
  cookieCrumbsMax,
  invalidFramesMax,
  resetsMax,
  streamsMax,
} from '../../../packages/balancer/src/limits/limits.ts';
import {
  block,
  codes,
  type Field,
  FrameClient,
  flags,
  frame,
  get,
  headers,
  request,
  uint32,
} from '../rig/http2-frames.ts';
import { ask, connectHttp2, type Http2Response, startHttp2Rig } from '../rig/http2-rig.ts';
import { idOf, respondWithTarget, responseTo } from '../rig/recording-upstream.ts';
import { type Rig, rigLimits, until } from '../rig/rig.ts';

/** What one HTTP/2 connection may cost: each limit is met, and exceeded. Other connections are served meanwhile. */

let rig: Rig;
let client: FrameClient;
let other: ClientHttp2Session;
const closed: string[] = [];
beforeAll(async () => {
  const log = { warn: (_: object, text?: string) => closed.push(text ?? ''), error: () => {} };
  rig = await startHttp2Rig({ log: log as never });
  other = connectHttp2(rig.port);
});
beforeEach(async () => {
  rig.upstream.script = respondWithTarget;
  rig.upstream.forget();
  client = await FrameClient.open(rig.port);
});
afterEach(() => {
  client.socket.destroy();
  vi.useRealTimers();
});
afterAll(async () => {
  other.destroy();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const { headBytes, headerLines } = rigLimits;
const idAt = (at: number): number => 2 * at + 1;
const range = (count: number): readonly number[] => Array.from({ length: count }, (_, at) => at);

/** Keeps the requests that come, all or those of one target, and answers them when told. */
function hold(): { readonly respond: () => void } {
  const held: (() => void)[] = [];
  rig.upstream.script = (got, connection) => {
    if (got.target === '/other') respondWithTarget(got, connection);
    else held.push(() => connection.send(responseTo(got, 'late')));
  };
  return { respond: () => held.splice(0).forEach((one) => void one()) };
}

const othersAreServed = async (): Promise<void> => {
  expect((await ask(other, { ':path': '/other' })).body).toBe('GET /other');
};

describe('the limits on HTTP/2 requests', () => {
  test('allow the announced number of streams, and end the connection of a client that opens one more', async () => {
    const { respond } = hold();
    client.send(...range(streamsMax).map((at) => headers(idAt(at), get('/held'))));
    await until(() => rig.upstream.requests.length === streamsMax);
    respond();
    for (const at of range(streamsMax)) expect(await client.end(idAt(at))).toBe('answered');

    client.send(...range(streamsMax + 1).map((at) => headers(idAt(at + 200), get('/more'))));
    await client.closed();
    await othersAreServed();
    expect(rig.upstream.requests.filter(({ target }) => target === '/more').length).toBeLessThanOrEqual(streamsMax);
  });

  test('count requests that were reset and still run as streams', async () => {
    const { respond } = hold();
    // Only a request whose response is stored for its key goes on without its client.
    const fieldsAt = (at: number): Field[] => [
      ['cookie', `JSESSIONID=${rig.cluster.sessionAt(nodeIdAt(1))}`],
      ['idempotency-key', `key-${at}`],
    ];
    for (const at of range(streamsMax)) client.send(headers(idAt(at), request('POST', '/held', fieldsAt(at))));
    await until(() => rig.upstream.requests.length === streamsMax);
    for (const at of range(streamsMax)) client.send(frame('reset', idAt(at), uint32(codes.cancel)));
    client.send(headers(idAt(streamsMax), get('/held')));
    expect(await client.end(idAt(streamsMax))).toBe('reset refusedStream');
    respond();
    await until(() => rig.upstream.open.length === rig.upstream.connections.length);
    await othersAreServed();
    client.send(headers(idAt(streamsMax + 1), get('/other')));
    expect(await client.end(idAt(streamsMax + 1))).toBe('answered');
  });

  test('leave room for the next page beside reads that were reset and still run', async () => {
    const { respond } = hold();
    for (const at of range(streamsMax)) client.send(headers(idAt(at), get('/held')));
    await until(() => rig.upstream.requests.length === streamsMax);
    const resets = range(streamsMax).map((at) => frame('reset', idAt(at), uint32(codes.cancel)));
    // Node 26 itself counts the streams that the same packet has reset, so one reset goes ahead.
    client.send(...resets.slice(0, 1), frame('ping', 0, Buffer.alloc(8)));
    await until(() => client.of('ping').length > 0);
    await othersAreServed();
    client.send(...resets.slice(1), headers(idAt(streamsMax), get('/other')));
    expect(await client.end(idAt(streamsMax))).toBe('answered');
    respond();
  });

  test.each<[string, (count: number) => readonly Field[], number]>([
    // The authority is one of them.
    ['lines', (count) => range(count).map((at) => [`x-${at}`, '']), headerLines - 1],
    ['bytes', (bytes) => [['x', 'x'.repeat(bytes)]], headBytes - 'GET / HTTP/1.1\r\nHost: a\r\nx: \r\n\r\n'.length + 2],
  ])('allow a head with the maximum of %s, and give 431 for one more', async (_, fieldsOf, most) => {
    const session = connectHttp2(rig.port);
    const asking = async (fields: readonly Field[]): Promise<Http2Response> =>
      ask(session, { ':path': '/', ...Object.fromEntries(fields) });
    expect((await asking(fieldsOf(most))).status).toBe(200);
    expect((await asking(fieldsOf(most + 1))).status).toBe(431);
    session.destroy();
  });

  test('count the maximum of cookie fields as one line', async () => {
    const cookie = range(cookieCrumbsMax).map((at) => `c${at}=1`);
    const { status } = await ask(other, { ':path': '/crumbs', cookie });
    expect(status).toBe(200);
    expect(rig.upstream.bytes).toContain(`\r\ncookie: ${cookie.join('; ')}\r\n`);
  });

  test('reset the stream of a far larger head, and keep the connection', async () => {
    const size = 2 * (headBytes + 32 * (headerLines + cookieCrumbsMax));
    const blocks = block(
      get(
        '/',
        range(5).map((at) => [`x-${at}`, 'x'.repeat(size / 5)]),
      ),
    );
    const parts = range(Math.ceil(blocks.length / 16_000)).map((at) => blocks.subarray(at * 16_000, (at + 1) * 16_000));
    client.send(
      ...parts.map((part, at) => {
        const flag = (at === 0 ? flags.endStream : 0) | (at === parts.length - 1 ? flags.endHeaders : 0);
        return frame(at === 0 ? 'headers' : 'continuation', 1, part, flag);
      }),
    );
    expect(await client.end(1)).toMatch(/^reset (internal|enhanceYourCalm)$/);
    client.send(headers(3, get('/after')));
    expect(await client.end(3)).toBe('answered');
  });

  test('reset the stream of a small header block that unpacks to a large head', async () => {
    const stored = Buffer.concat([Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e]), Buffer.alloc(4_000, 'x')]);
    const bomb = Buffer.concat([block(get('/')), stored, Buffer.alloc(4_000, 0xbe)]);
    client.send(frame('headers', 1, bomb, flags.endStream | flags.endHeaders));
    expect(await client.end(1)).toMatch(/^reset (internal|enhanceYourCalm)$/);
    await othersAreServed();
  });

  test('let the largest response head of a worker through', async () => {
    const long = 'x'.repeat(15_000);
    rig.upstream.script = (got, connection) =>
      connection.send(
        responseTo(
          got,
          'ok',
          range(4).map((at) => `X-${at}: ${long}`),
        ),
      );
    const { body, fields } = await ask(other, { ':path': '/' });
    expect([body, fields['x-3']]).toEqual(['ok', long]);
  });
});

describe('the limits on HTTP/2 floods', () => {
  /** Sends bursts of 50 until the connection is closed or `most` were sent; gives how many. */
  async function flood(most: number, burst: (at: number) => readonly Buffer[]): Promise<number> {
    let sent = 0;
    for (; sent < most && !client.isClosed; sent += 50) {
      client.send(...range(50).flatMap((at) => burst(sent + at)));
      await new Promise((resolve) => setImmediate(resolve));
    }
    return sent;
  }

  test.each<[string, number, (at: number) => readonly Buffer[]]>([
    ['PING', controlFramesMax, () => [frame('ping', 0, Buffer.alloc(8))]],
    ['SETTINGS', controlFramesMax, () => [frame('settings', 0)]],
    [
      'PRIORITY',
      controlFramesMax,
      (at) => [frame('priority', idAt(at + 1_000), Buffer.concat([uint32(0), Buffer.from([1])]))],
    ],
    [
      'requests that are reset at once',
      resetsMax,
      (at) => [headers(idAt(at), get('/reset')), frame('reset', idAt(at), uint32(codes.cancel))],
    ],
    [
      'requests that are reset without an error',
      resetsMax,
      (at) => [headers(idAt(at), get('/reset')), frame('reset', idAt(at), uint32(codes.none))],
    ],
  ])('tolerate a flood up to the limit, and close the connection beyond it: %s', async (_, limit, burst) => {
    closed.length = 0;
    await flood(limit - 50, burst);
    const last = idAt(10_000);
    client.send(headers(last, get('/between')));
    expect(await client.end(last)).toBe('answered');
    // However late the answer comes: a busy machine lets thousands through before.
    const more = await flood(500 * limit, (at) => burst(at + 11_000));
    expect(await client.closed()).toBe('enhanceYourCalm');
    expect(more).toBeLessThan(500 * limit);
    await othersAreServed();
  });

  test.each([
    ['a window beyond its size', 2 ** 31 - 1],
    ['a window that grows by nothing', 0],
  ])('end the connection as soon as the client provokes a reset by %s', async (_, increment) => {
    const { respond } = hold();
    client.send(headers(1, request('POST', '/held')));
    await until(() => rig.upstream.requests.some(({ target }) => target === '/held'));
    client.send(frame('windowUpdate', 1, uint32(increment)));
    await client.closed();
    respond();
    await othersAreServed();
  });

  test('close a connection that sends endless CONTINUATION frames', async () => {
    client.send(frame('headers', 1, block(get('/')), flags.endStream));
    for (let at = 0; at < 1_000 && !client.isClosed; at += 1) {
      client.send(frame('continuation', 1, block([[`x-${at}`, '1']])));
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(await client.closed()).not.toBe('none');
    expect(rig.upstream.requests).toEqual([]);
    await othersAreServed();
  });

  test('close a connection that keeps sending empty DATA frames', async () => {
    client.send(headers(1, request('POST', '/'), flags.none));
    await flood(2 * invalidFramesMax, () => [frame('data', 1)]);
    await client.closed();
    expect(rig.upstream.requests).toEqual([]);
    await othersAreServed();
  });
});

describe('the limits on HTTP/2 times and bodies', () => {
  let strict: Rig;
  let slow: FrameClient;
  beforeAll(async () => {
    const clientLimits = {
      ...clientLimitsDefault,
      ...{
        firstByteMs: 200,
        headTimeMs: 300,
        bodyRate: 100_000,
        bodyGraceMs: 200,
        writeStallMs: 200,
        bodyBytes: 1_000_000,
      },
    };
    strict = await startHttp2Rig({ welcome: { clientLimits } });
  });
  beforeEach(async () => {
    strict.upstream.script = respondWithTarget;
    strict.upstream.forget();
    slow = await FrameClient.open(strict.port);
    return () => void slow.socket.destroy();
  });
  afterAll(async () => {
    expect(strict.failures).toEqual([]);
    await strict.close();
  });

  test('close an idle connection, but not one with a running request', async () => {
    expect(await slow.closed()).toBe('none');

    vi.useFakeTimers({ toFake: ['performance'] });
    const busy = await FrameClient.open(strict.port);
    strict.upstream.script = (got, connection) =>
      connection.send(
        `HTTP/1.1 200 OK\r\nlimpet-request: ${idOf(got)}\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n`,
      );
    busy.send(headers(1, get('/endless')));
    await until(() => busy.of('data', 1).length > 0);
    vi.advanceTimersByTime(2 * clientIdleMs);
    busy.send(frame('ping', 0, Buffer.alloc(8)));
    await until(() => busy.of('ping').length > 0);
    expect(busy.isClosed).toBe(false);
    busy.send(frame('reset', 1, uint32(constants.NGHTTP2_CANCEL)));
    const upstream = () => strict.upstream.connections.find(({ bytes }) => bytes.includes('/endless'));
    await until(() => upstream()?.isClosed === true);
    vi.advanceTimersByTime(clientIdleMs);
    expect(await busy.closed()).toBe('none');
  });

  test.each<[string, readonly Buffer[]]>([
    ['was idle', []],
    ['broke the rules', [frame('windowUpdate', 0, uint32(0))]],
  ])('destroy the socket of a client that %s and neither reads nor closes', async (_, broken) => {
    await until(() => slow.frames.length > 0);
    slow.socket.pause();
    slow.send(...broken);
    const write = setInterval(() => slow.send(frame('ping', 0, Buffer.alloc(8))), 50);
    await slow.closed();
    clearInterval(write);
    expect(strict.upstream.requests).toEqual([]);
  });

  test('give 408 for a slow body before it reaches the worker, and spare the other streams', async () => {
    slow.send(
      headers(1, request('POST', '/slow', [['idempotency-key', 'a']]), flags.none),
      frame('data', 1, Buffer.from('x')),
    );
    expect(await slow.end(1)).toBe('answered');
    // 408 is no number of the table: it stands there as text.
    expect(slow.of('headers', 1)[0]?.payload.toString('latin1', 2, 5)).toBe('408');
    slow.send(headers(3, get('/after')));
    expect(await slow.end(3)).toBe('answered');
    expect(strict.upstream.requests.map(({ target }) => target)).toEqual(['/after']);
  });

  test('keep a request from running if its body ends after a 408 that the client has not read', async () => {
    const closed = frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), uint32(0)]));
    slow.send(
      closed,
      headers(1, request('POST', '/slow', [['idempotency-key', 'a']]), flags.none),
      frame('data', 1, Buffer.from('x')),
    );
    await until(() => slow.of('headers', 1).length > 0);
    expect(slow.of('headers', 1)[0]?.payload.toString('latin1', 2, 5)).toBe('408');
    slow.send(frame('data', 1, Buffer.from('y'), flags.endStream), headers(3, request('POST', '/after')));
    await until(() => strict.upstream.requests.length > 0);
    expect(strict.upstream.requests.map(({ target }) => target)).toEqual(['/after']);
  });

  test('reset the stream and free the worker if the client reads nothing of its response', async () => {
    strict.upstream.script = (got, connection) => connection.send(responseTo(got, 'x'.repeat(1_000_000)));
    slow.send(headers(1, get('/unread')));
    const upstream = () => strict.upstream.connections.find(({ bytes }) => bytes.includes('/unread'));
    expect(await slow.end(1)).toBe('reset internal');
    await until(() => upstream()?.isClosed === true);
  });

  test('serve a client whose window lets one frame through within each limit', async () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const frameBytes = 16_384;
    const body = 'x'.repeat(12 * frameBytes - 1);
    const receivedBytes = () => slow.of('data', 1).reduce((sum, { payload }) => sum + payload.length, 0);
    strict.upstream.script = (got, connection) => connection.send(responseTo(got, body));
    const closed = frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), uint32(0)]));
    slow.send(closed, frame('windowUpdate', 0, uint32(1_000_000)), headers(1, get('/slow')));
    await until(() => slow.of('headers', 1).length > 0);
    for (let count = 1; count <= 12 && slow.of('reset', 1).length === 0; count += 1) {
      // Checks run in real time, and see each of these steps.
      for (let step = 0; step < 3; step += 1) {
        vi.advanceTimersByTime(60);
        await sleep(30);
      }
      slow.send(frame('windowUpdate', 1, uint32(frameBytes)));
      await until(() => receivedBytes() >= count * frameBytes - 1 || slow.of('reset', 1).length > 0);
    }
    expect(await slow.end(1)).toBe('answered');
  });

  test('reset the stream if the client reads nothing of a short response', async () => {
    const closed = frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), uint32(0)]));
    slow.send(closed, headers(1, get('/unread')));
    expect(await slow.end(1)).toBe('reset internal');
  });

  test('reset only that stream if the client reads nothing of an early response', async () => {
    const closed = frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), uint32(0)]));
    slow.send(closed, headers(1, request('POST', '/early', [['content-length', '2000000']]), flags.none));
    expect(await slow.end(1)).toBe('reset internal');
    const session = connectHttp2(strict.port);
    expect((await ask(session, { ':path': '/after' })).body).toBe('GET /after');
    session.destroy();
  });

  test('give 413 for too large a body, with or without an announced length', async () => {
    const session = connectHttp2(strict.port);
    const body = Buffer.alloc(1_000_001);
    for (const length of [{ 'content-length': body.length }, {}]) {
      expect((await ask(session, { ':method': 'POST', ':path': '/', ...length }, body)).status).toBe(413);
    }
    session.destroy();
  });
});
