import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, test } from 'vitest';
import { checkMs, lingerMs } from '../../../packages/balancer/src/limits/limits.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { FrameClient, frame, get, headers, uint32 } from '../rig/http2-frames.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { type Rig, type RigOptions, rigLimits, until } from '../rig/rig.ts';

/** Downloads that the kernel accepts whole, long before their clients have read them. */

const bytes = 1_000_000;
const initialWindowSize = Buffer.from([0, 4]);
const day = 24 * 3_600_000;

let rig: Rig;
let client: FrameClient;
afterEach(async () => {
  client.socket.destroy();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

/** A client with a browser's large windows asks for the file, and reads nothing yet. */
async function beginDownload(welcome: RigOptions['welcome'] = {}): Promise<void> {
  rig = await startHttp2Rig({ welcome });
  let isSent = false;
  rig.upstream.script = (got, { socket }) =>
    socket.write(responseTo(got, 'x'.repeat(bytes)), () => {
      isSent = true;
    });
  client = await FrameClient.open(rig.port);
  client.socket.pause();
  const window = uint32(6 * bytes);
  const settings = frame('settings', 0, Buffer.concat([initialWindowSize, window]));
  client.send(settings, frame('windowUpdate', 0, window), headers(1, get('/')));
  await until(() => isSent);
}

/** Reads what has arrived every `everyMs`, and sends a frame each time, as a browser does. Gives the bytes of the body. */
async function readToEnd(everyMs: number): Promise<number> {
  while (!client.isClosed && !client.of('data', 1).some(({ flags }) => flags === 1)) {
    client.send(frame('windowUpdate', 0, uint32(1)));
    await sleep(everyMs);
    while (client.socket.read() !== null);
  }
  return client.of('data', 1).reduce((sum, { payload }) => sum + payload.length, 0);
}

async function untilRunning(count: number): Promise<void> {
  await waitUntil(() => {
    rig.cluster.tell({ kind: 'probe', sequence: 1, countsRunning: true });
    return rig.cluster.told.splice(0).some((told) => told.kind === 'probed' && told.running === count);
  });
}

describe.skipIf(process.platform !== 'linux')('a slow download over HTTP/2', () => {
  test('arrives whole although its connection counts as idle', async () => {
    await beginDownload({ keepAliveMs: 1 });
    await sleep(lingerMs + 3 * checkMs);
    expect(await readToEnd(1)).toBe(bytes);
  });

  test('is given up when its client has read nothing for the send timeout', async () => {
    await beginDownload({ keepAliveMs: 1, clientLimits: { ...rigLimits, writeStallMs: 500 } });
    const isReset = (): boolean => {
      client.send(frame('windowUpdate', 0, uint32(1)));
      return client.isClosed;
    };
    await waitUntil(isReset, { what: 'the end of the connection' });
    expect(client.of('data', 1).some(({ flags }) => flags === 1)).toBe(false);
  });

  test('arrives whole although the balancer stops', async () => {
    await beginDownload();
    rig.cluster.balancer?.stop(day);
    expect(await readToEnd(40)).toBe(bytes);
    await waitUntil(() => rig.cluster.ended.length === 1, { what: 'the end of the balancer' });
  });

  test('counts as a running request for a stop that serves on, until it has arrived', async () => {
    await beginDownload();
    await untilRunning(1);
    // By now the kernel has accepted all of it, and the stream has closed.
    await sleep(checkMs);
    await untilRunning(1);
    expect(await readToEnd(1)).toBe(bytes);
    await untilRunning(0);
  });

  test('does not hold up a stop if its client takes nothing more', async () => {
    await beginDownload();
    rig.cluster.balancer?.stop(day);
    await waitUntil(() => rig.cluster.ended.length === 1, { what: 'the end of the balancer' });
    expect(rig.cluster.told.filter(({ kind }) => kind === 'cut')).toEqual([]);
  });
});
