import { clientLimitsDefault } from '@limpet/config';
import { afterEach, expect, test } from 'vitest';
import { peersHeldAt } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { FrameClient, frame, get, headers, request, uint32 } from '../rig/http2-frames.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { type Rig, until } from '../rig/rig.ts';

/** RFC 9113 §5.4.1: a connection whose client breaks the protocol is told so, and closed: here, also when the client has gone. */

/** So long that nothing in a test is closed because it is idle. */
const hour = 3_600_000;
const welcome = { keepAliveMs: hour, clientLimits: { ...clientLimitsDefault, headTimeMs: hour, writeStallMs: hour } };

let rig: Rig | null = null;
const clients: FrameClient[] = [];
afterEach(async () => {
  for (const { socket } of clients.splice(0)) socket.destroy();
  await rig?.close();
});

async function openFrames(port: number): Promise<FrameClient> {
  const client = await FrameClient.open(port);
  clients.push(client);
  return client;
}

/** What breaks a connection, each in another of its parts. */
const breaking = [
  ['DATA on a stream that is not open', frame('data', 101, Buffer.from('x'))],
  ['DATA on stream 0', frame('data', 0, Buffer.from('x'))],
  ['a header block that cannot be read', frame('headers', 101, Buffer.alloc(7, 0xff), 5)],
  ['CONTINUATION of nothing', frame('continuation', 101)],
  ['SETTINGS of 5 bytes', frame('settings', 0, Buffer.alloc(5))],
  ['PING of 5 bytes', frame('ping', 0, Buffer.alloc(5))],
] as const;

test.each([
  ['is answered', true],
  ['waits for its answer', false],
] as const)(
  'closes a connection after an invalid frame while its request %s, whether the client stays or leaves',
  async (_, isAnswered) => {
    rig = await startHttp2Rig({ welcome });
    const { port, upstream } = rig;
    const before = peersHeldAt(port).length;
    if (!isAnswered) upstream.script = () => {};
    const stays: FrameClient[] = [];
    for (const [, bytes] of breaking) {
      for (const isGoing of [false, true]) {
        const client = await openFrames(port);
        client.send(headers(1, get('/')));
        if (isAnswered) await client.end(1);
        else await until(() => upstream.requests.length === clients.length);
        client.send(bytes);
        await until(() => client.of('goaway').length > 0);
        if (isGoing) client.socket.destroy();
        else stays.push(client);
      }
    }
    await Promise.all(stays.map((client) => client.closed()));
    await waitUntil(() => peersHeldAt(port).length === before, { timeout: 60_000, what: 'every connection is let go' });
    expect(rig.failures).toEqual([]);
  },
);

test('keeps the connections of clients that are idle, ignore PING, or read nothing for a while', async () => {
  rig = await startHttp2Rig({ welcome });
  const idle = await openFrames(rig.port);
  const slow = await openFrames(rig.port);
  // Above what kernels take at once, and windows for all of it.
  const bytes = 24 * 2 ** 20;
  const body = 'x'.repeat(bytes);
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, body));
  slow.socket.pause();
  slow.send(frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), uint32(2 ** 31 - 1)])));
  slow.send(frame('windowUpdate', 0, uint32(2 ** 30)), headers(1, request('GET', '/')));
  await until(() => idle.of('ping').length >= 2);
  slow.socket.resume();
  expect(await slow.end(1)).toBe('answered');
  expect(slow.of('data', 1).reduce((sum, { payload }) => sum + payload.length, 0)).toBe(bytes);
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, 'ok'));
  idle.send(headers(1, get('/')));
  expect(await idle.end(1)).toBe('answered');
});
