import { clientLimitsDefault } from '@limpet/config';
import { afterEach, expect, test, vi } from 'vitest';
import { request } from '../rig/duties.ts';
import { FrameClient, flags, frame, headers, request as requestOf } from '../rig/http2-frames.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
import { type RawClient, Rig, until } from '../rig/rig.ts';

/**
 * The times that a head and a request have. In HTTP/1 Node's parser counts them, by a clock that no test can hold: what is shown is
 * that they are enforced, and never early. In HTTP/2 the clock is held, and the edge is exact.
 */

let rig: Rig;
afterEach(async () => {
  vi.useRealTimers();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const timeMs = 500;

test.each([
  ['head', { headTimeMs: timeMs }, 'GET /late HTTP/1.1\r\nHost: a\r\n'],
  ['request', { requestTimeMs: timeMs }, request('/late', ['Content-Length: 2'], 'POST', 'x')],
])(
  'gives 408 to an unfinished %s when its time is over and no sooner, on a new connection and on a reused one',
  async (_, limits, text) => {
    rig = await Rig.start({ welcome: { clientLimits: { ...clientLimitsDefault, bodyRate: 0, ...limits } } });
    /** How long it took from before the first byte until the end, of which the balancer counts less. */
    const lastsMs = async (client: RawClient, sinceMs: number): Promise<number> => {
      client.methods.push('POST');
      client.send(text);
      await client.closed();
      expect(client.responses.finals.at(-1)?.status).toBe(408);
      return performance.now() - sinceMs;
    };
    const sinceMs = performance.now();
    expect(await lastsMs(rig.client(), sinceMs)).toBeGreaterThanOrEqual(timeMs);
    const kept = await rig.ask(request('/served'));
    expect(await lastsMs(kept, performance.now())).toBeGreaterThanOrEqual(timeMs);
    expect(kept.responses.finals.map(({ status }) => status)).toEqual([200, 408]);
    expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/served']);
  },
);

test('serves an HTTP/2 request that ends just within its time, and gives 408 to one whose time is over', async () => {
  const limits = { requestTimeMs: 5_000, bodyRate: 0, bodyGraceMs: 200 };
  rig = await startHttp2Rig({ welcome: { clientLimits: { ...clientLimitsDefault, ...limits } } });
  vi.useFakeTimers({ toFake: ['performance'] });
  const client = await FrameClient.open(rig.port);
  /** Begins a request, and waits until the balancer has it. */
  const begin = async (stream: number): Promise<void> => {
    const pings = client.of('ping').length;
    client.send(
      headers(stream, requestOf('POST', `/${stream}`, [['idempotency-key', 'a']]), flags.none),
      frame('data', stream, Buffer.from('x')),
    );
    client.send(frame('ping', 0, Buffer.alloc(8)));
    await until(() => client.of('ping').length > pings);
  };
  await begin(1);
  vi.advanceTimersByTime(1);
  await begin(3);
  vi.advanceTimersByTime(limits.requestTimeMs - 1);
  // Both are looked at in one go.
  expect(await client.end(1)).toBe('answered');
  // 408 is no number of the table: it stands there as text.
  expect(client.of('headers', 1)[0]?.payload.toString('latin1', 2, 5)).toBe('408');
  expect(client.of('headers', 3)).toEqual([]);
  client.send(frame('data', 3, Buffer.from('y'), flags.endStream));
  expect(await client.end(3)).toBe('answered');
  expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/3']);
  client.socket.destroy();
});
