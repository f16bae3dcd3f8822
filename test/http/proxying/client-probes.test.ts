import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { request } from '../rig/duties.ts';
import { ask as askHttp2, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { idOf, respondWithTarget, type UpstreamConnection } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';
import { openTunnel } from '../rig/upgrades.ts';

let rig: Rig;
afterEach(() => rig.close());

/** The timer of the balancer's end of this client's connection: `02` is that of keep-alive, `00` is none (proc_net(5)). */
function timerOf(clientPort = 0): string | undefined {
  const hex = (port: number) => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = new RegExp(`${hex(rig.port)} ${hex(clientPort)} 01 \\S+ (\\d\\d):`);
  return line.exec(readFileSync('/proc/net/tcp', 'latin1'))?.[1];
}

/** While sent bytes are not acknowledged, the kernel shows another timer. */
async function isProbed(clientPort?: number): Promise<boolean> {
  let timer: string | undefined;
  await until(() => {
    timer = timerOf(clientPort);
    return timer === '00' || timer === '02';
  });
  return timer === '02';
}

/** Lets `/events` begin an event stream. Returns the worker's connections that carry one. */
function serveEvents(): readonly UpstreamConnection[] {
  const streams: UpstreamConnection[] = [];
  rig.upstream.script = (got, connection) => {
    if (got.target !== '/events') return respondWithTarget(got, connection);
    streams.push(connection);
    const lines = `limpet-request: ${idOf(got)}\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked`;
    connection.send(`HTTP/1.1 200 OK\r\n${lines}\r\n\r\n5\r\nfirst\r\n`);
  };
  return streams;
}

describe.skipIf(process.platform !== 'linux')('TCP keep-alive', () => {
  test('probes the client of a tunnel', async () => {
    rig = await Rig.start();
    expect(await isProbed((await openTunnel(rig)).client.socket.localPort)).toBe(true);
  });

  test('lets the client of a tunnel be offline for three minutes, and drops one that is gone within five', async () => {
    rig = await Rig.start();
    // The kernel shows the interval and the count only to the socket's owner, and Node has no getter for them.
    const setKeepAlive = vi.spyOn(Socket.prototype, 'setKeepAlive');
    onTestFinished(() => setKeepAlive.mockRestore());
    const { localPort } = (await openTunnel(rig)).client.socket;
    const last = setKeepAlive.mock.contexts.findLastIndex((socket) => (socket as Socket).remotePort === localPort);
    const [isEnabled, idleMs = 0, intervalMs = 1_000, count = 10] = setKeepAlive.mock.calls[last] ?? [];
    expect(isEnabled).toBe(true);
    expect((count - 1) * intervalMs).toBeGreaterThanOrEqual(180_000);
    expect(idleMs + count * intervalMs).toBeLessThanOrEqual(300_000);
  });

  test('probes a client of HTTP/1.1 only during an event stream', async () => {
    rig = await Rig.start();
    const streams = serveEvents();
    const client = await rig.ask(request('/'));
    const port = client.socket.localPort;
    expect(await isProbed(port)).toBe(false);
    client.send(request('/events'));
    await until(() => client.text.includes('first'));
    expect(await isProbed(port)).toBe(true);
    streams[0]?.send('0\r\n\r\n');
    await until(() => timerOf(port) === '00');
  });

  test('probes a client of HTTP/2 until its last event stream has ended', async () => {
    rig = await startHttp2Rig();
    const streams = serveEvents();
    const session = connectHttp2(rig.port);
    onTestFinished(() => session.destroy());
    await askHttp2(session, { ':path': '/' });
    const port = session.socket.localPort;
    expect(await isProbed(port)).toBe(false);
    const both = [1, 2].map(() => session.request({ ':path': '/events' }));
    await Promise.all(both.map((stream) => once(stream, 'data')));
    streams[0]?.send('0\r\n\r\n');
    await Promise.race(both.map((stream) => once(stream, 'end')));
    expect(await isProbed(port)).toBe(true);
    streams[1]?.send('0\r\n\r\n');
    await until(() => timerOf(port) === '00');
  });
});
