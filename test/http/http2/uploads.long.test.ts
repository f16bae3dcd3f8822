import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { connectionWindowBytes, lingerMs, streamWindowBytes } from '../../../packages/balancer/src/limits/limits.ts';
import { TestCluster, type WorkerHandler } from '../../../packages/balancer/testing/harness.ts';
import { Rng } from '../../sim/machine/rng.ts';
import { spanOf } from '../../support/wait-until.ts';
import { http2Attacks } from '../attacks/http2-attacks.ts';
import { Line } from '../attacks/line.ts';
import { request } from '../rig/duties.ts';
import { FrameClient, request as fieldsOf, flags, frame, headers, uint32 } from '../rig/http2-frames.ts';
import { connectHttp2, http2Welcome, responseOf } from '../rig/http2-rig.ts';
import { until } from '../rig/rig.ts';

let cluster: TestCluster;
afterEach(() => cluster.close());

/** The app reads no body until `held` is emptied. */
const held: (() => void)[] = [];
let running = 0;
const hold: WorkerHandler = (incoming, response) => {
  running += 1;
  response.once('close', () => (running -= 1)).writeProcessing();
  held.push(() => {
    let bytes = 0;
    incoming.on('data', ({ length }) => (bytes += length)).on('end', () => response.end(String(bytes)));
  });
};

function startHttp2(): Promise<number> {
  held.length = 0;
  cluster = new TestCluster({ nodes: 1, welcome: http2Welcome });
  return cluster.start(hold);
}

describe('an early response', () => {
  test.each([
    ['was invited, and pauses', ['Expect: 100-continue'], 1.5 * lingerMs, 2],
    ['was not invited, and keeps sending', [], lingerMs / 20, 50],
  ])('reaches a client that %s, and reads only after its whole body', async (_, lines, pauseMs, pieces) => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start((_, response) => void response.writeHead(401).end('who?'));
    const piece = Buffer.alloc(100_000);
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true }).pause();
    socket.write(request('/', [...lines, `Content-Length: ${(pieces + 2) * piece.length}`], 'PUT'));
    for (let sent = 0; sent < pieces + 2; sent++) {
      expect(await new Promise((resolve) => socket.write(piece, resolve))).toBeFalsy();
      await spanOf(sent < pieces ? pauseMs : 50);
    }
    expect((await socket.toArray()).join('')).toMatch(/HTTP\/1.1 401 .*who\?\r\n0\r\n\r\n$/s);
  });
});

describe('the window of HTTP/2', () => {
  test('lets an upload have megabytes under way, and is small again afterwards', async () => {
    const session = connectHttp2(await startHttp2());
    const stream = session.request({ ':method': 'POST' });
    const response = responseOf(stream);
    // The app reads nothing, so this completes only within one window.
    await new Promise((resolve) => stream.end(Buffer.alloc(4_000_000), () => resolve(null)));
    await until(() => held.length === 1);
    held.pop()?.();
    expect((await response).body).toBe('4000000');
    await until(() => session.remoteSettings.initialWindowSize === streamWindowBytes);
    session.destroy();
  });

  test('is shared by the uploads of a connection, which all arrive although it shrinks under them', async () => {
    const session = connectHttp2(await startHttp2(), { maxSessionMemory: 1_000 });
    const body = Buffer.alloc(6_000_000);
    const responses = [];
    for (let count = 1; count <= 12; count++) {
      const stream = session.request({ ':method': 'POST' });
      responses.push(responseOf(stream));
      stream.end(body);
      await until(() => held.length === count);
      await spanOf(50);
    }
    expect(session.socket.bytesWritten).toBeLessThan(4 * connectionWindowBytes);
    for (const read of held) read();
    expect((await Promise.all(responses)).map(({ body }) => body)).toEqual(Array(12).fill('6000000'));
    session.destroy();
  });

  test('stops a client that goes on using a window that was taken back', async () => {
    const client = await FrameClient.open(await startHttp2());
    client.send(headers(1, fieldsOf('POST', '/'), flags.none));
    await until(() => client.of('settings').filter(({ payload }) => payload.length > 0).length === 2);
    // It acknowledges the wide window, and nothing after it.
    client.send(frame('settings', 0, Buffer.alloc(0), flags.ack));
    const granted = (): number =>
      client.of('windowUpdate', 0).reduce((sum, { payload }) => sum + payload.readUInt32BE(0), 0);
    let sent = 0;
    // Node may stop renewing the connection's window by itself. Otherwise the balancer has to close the connection.
    const waitMs = 3_000;
    const maySend = (): boolean => granted() - sent > 2_000_000;
    for (let stream = 1; stream < 40 && !client.isClosed; stream += 2) {
      if (stream > 1) client.send(headers(stream, fieldsOf('POST', '/'), flags.none));
      const endsAt = performance.now() + waitMs;
      await until(() => client.isClosed || maySend() || performance.now() > endsAt);
      if (!client.isClosed && !maySend()) return expect(sent).toBeLessThanOrEqual(3 * connectionWindowBytes);
      client.send(...Array(125).fill(frame('data', stream, Buffer.alloc(16_000))));
      sent += 2_000_000;
    }
    expect(await client.closed()).toMatch(/enhanceYourCalm|without a word/);
    expect(sent).toBeGreaterThan(3 * connectionWindowBytes);
  });
});

describe("a client's GOAWAY", () => {
  test('leaves no request running when the connection fails after it', async () => {
    const client = await FrameClient.open(await startHttp2());
    client.send(headers(1, fieldsOf('POST', '/'), flags.none), frame('data', 1, Buffer.alloc(100)));
    await until(() => held.length === 1);
    held.pop()?.();
    client.send(frame('goaway', 0, Buffer.concat([uint32(0), uint32(0)])));
    await until(() => client.of('goaway').length === 1);
    // Data on stream 0 is an error of the connection.
    client.send(frame('data', 0, Buffer.from('x')));
    await Promise.race([until(() => client.of('goaway').length === 2), once(client.socket, 'close')]);
    client.socket.destroy();
    await until(() => running === 0);
  });

  // Without `deferDestroy` and `#closeAfterGoaway`, Node aborts this process. `test:all -- freed-memory` makes that likely.
  test('may be followed by a request with a body in the same packet', async () => {
    cluster = new TestCluster({ nodes: 1, welcome: http2Welcome });
    const endpoint = { port: await cluster.start(), isSecure: true, hasHttp2: true, isBehindProxies: false };
    let made = 0;
    const work = async (): Promise<void> => {
      while (made < 1_500) {
        const line = new Line(endpoint);
        await http2Attacks['HTTP/2: GOAWAY']?.(line, new Rng(4, made++));
        line.raw.destroy();
      }
    };
    await Promise.all(Array.from({ length: 16 }, work));
    const session = connectHttp2(endpoint.port);
    expect((await responseOf(session.request({}))).body).toBe('ok');
    session.destroy();
  });
});
