import { clientLimitsDefault } from '@limpet/config';
import { afterEach, expect, test } from 'vitest';
import { peersHeldAt } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { FrameClient, frame, get, headers } from '../rig/http2-frames.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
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
