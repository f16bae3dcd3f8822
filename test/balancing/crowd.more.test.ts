import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { Agent, request } from 'undici';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { busyApp, times, tlsFlags } from './busy.ts';

const secureContext = createSecureContext({ ca: [] });

/** Sends a request, and resolves with the status of its response. The app's responses are small, and arrive in one piece. */
type Get = (path: string) => Promise<number>;

const secure = (socket: Socket, protocol: string): Socket =>
  connectTls({ socket, secureContext, rejectUnauthorized: false, ALPNProtocols: [protocol] }).on('error', () => {});

const overHttp1 =
  (socket: Socket): Get =>
  async (path) => {
    socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
    for (;;) {
      const status = /^HTTP\/1\.1 (\d+)/.exec(String((await once(socket, 'data'))[0]))?.[1];
      if (status !== undefined) return Number(status);
    }
  };

function overHttp2(socket: Socket): Get {
  const session = connectHttp2('https://localhost', { createConnection: () => socket }).on('error', () => {});
  return async (path) => (await once(session.request({ ':path': path }).resume(), 'response'))[0][':status'];
}

describe.each<{ name: string; flags: readonly string[]; speak: (socket: Socket) => Get }>([
  { name: 'in the fast lane', flags: [], speak: overHttp1 },
  { name: 'in the careful lane', flags: ['--lane', 'careful'], speak: overHttp1 },
  { name: 'with TLS', flags: tlsFlags, speak: (socket) => overHttp1(secure(socket, 'http/1.1')) },
  { name: 'with HTTP/2', flags: [...tlsFlags, '--http2'], speak: (socket) => overHttp2(secure(socket, 'h2')) },
])('$name', ({ flags, speak }) => {
  async function open(url: string): Promise<Socket> {
    const socket = connect({ port: Number(new URL(url).port), host: '127.0.0.1', noDelay: true });
    onTestFinished(() => void socket.destroy());
    await once(
      socket.on('error', () => {}),
      'connect',
    );
    return socket;
  }

  // How long its clicks wait is measured by `npm run bench -- crowd`.
  test('every click of a crowd that arrives at once is served, and runs once', async () => {
    const cluster = await startCluster({ app: busyApp, nodes: 1, flags });
    const [users, clicks] = [200, 3];
    const clickOn = async (): Promise<number[]> => {
      const [get, statuses] = [speak(await open(cluster.url)), [] as number[]];
      while (statuses.length < clicks) statuses.push(await get('/page?ms=2'));
      return statuses;
    };
    expect((await Promise.all(times(users, clickOn))).flat()).toEqual(Array(users * clicks).fill(200));
    const dispatcher = new Agent({ connect: { rejectUnauthorized: false } });
    onTestFinished(() => dispatcher.close());
    expect(await (await request(cluster.url, { dispatcher })).body.json()).toMatchObject({ pages: users * clicks });
  });
});
