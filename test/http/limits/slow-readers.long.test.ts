import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { clientLimitsDefault } from '@limpet/config';
import { afterEach, expect, test, vi } from 'vitest';
import { SlowClients } from '../../../packages/balancer/src/listener/slow-clients.ts';
import { request } from '../rig/duties.ts';
import { FrameClient, frame, get, headers, uint32 } from '../rig/http2-frames.ts';
import { connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';

/**
 * Clients that read slowly but steadily an answer larger than what the kernel takes at once, on a clock that the test
 * holds: what the kernel, TLS and HTTP/2 buffer must not make them look as if they took nothing.
 */

const writeStallMs = 200;
const welcome = { clientLimits: { ...clientLimitsDefault, writeStallMs } };
/** Above what a client's host tells at once: on the loopback device 93 KB were seen. */
const stepBytes = 200_000;
/** A client of HTTP/2 tells when half of a window is free again. */
const http2StepBytes = 40_000;

let rig: Rig;
let close = (): void => {};
afterEach(async () => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  close();
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const plain = async (): Promise<Readable> => {
  rig = await Rig.start({ welcome });
  const socket = connect(rig.port, '127.0.0.1');
  close = () => void socket.destroy();
  socket.write(request('/large'));
  return socket;
};

const tls = async (): Promise<Readable> => {
  rig = await startHttp2Rig({ welcome });
  const socket: Socket = connectTls({ port: rig.port, host: '127.0.0.1', rejectUnauthorized: false });
  close = () => void socket.destroy();
  await once(socket, 'secureConnect');
  socket.write(request('/large'));
  return socket;
};

const http2 = async (): Promise<Readable> => {
  rig = await startHttp2Rig({ welcome });
  const session = connectHttp2(rig.port);
  close = () => session.destroy();
  return session.request({ ':path': '/large' });
};

/** Its windows hold the whole answer: only the connection keeps it back. */
const http2Wide = async (): Promise<Readable> => {
  rig = await startHttp2Rig({ welcome });
  const client = await FrameClient.open(rig.port);
  close = () => void client.socket.destroy();
  const wide = 2 ** 30;
  const window = Buffer.concat([Buffer.from([0, 4]), uint32(wide)]);
  client.send(frame('settings', 0, window), frame('windowUpdate', 0, uint32(wide)), headers(1, get('/large')));
  return client.socket;
};

test.each([
  ['plain', plain, stepBytes],
  ['tls', tls, stepBytes],
  ['http2', http2, http2StepBytes],
  ['http2 with wide windows', http2Wide, stepBytes],
])('keeps a slow reader for as long as it reads, and cuts one that stops: %s', async (_, open, bytes) => {
  const looks = vi.spyOn(SlowClients.prototype, 'checkTimeouts');
  vi.useFakeTimers({ toFake: ['performance'] });
  const stream = await open();
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, 'x'.repeat(24 * 1024 * 1024)));
  let got = 0;
  let wanted = 0;
  stream.on('error', () => {});
  stream.on('data', (chunk: Buffer) => {
    got += chunk.length;
    if (got >= wanted) stream.pause();
  });
  const take = async (more: number): Promise<void> => {
    wanted = got + more;
    stream.resume();
    await until(() => got >= wanted || stream.destroyed);
  };
  const isCut = (): boolean => rig.upstream.connections[0]?.isClosed ?? false;
  const pass = async (ms: number): Promise<void> => {
    vi.advanceTimersByTime(ms);
    // One that asks, one that has heard, one that judges.
    const enough = looks.mock.calls.length + 3;
    // The checks end with the last connection.
    await until(() => looks.mock.calls.length >= enough || isCut());
  };
  for (let step = 0; step < 14; step += 1) {
    await take(bytes);
    await pass(0.3 * writeStallMs);
    expect(isCut(), `after ${got} bytes`).toBe(false);
  }
  while (!isCut()) await pass(0.3 * writeStallMs);
});
