import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { beforeAll, describe, expect, test } from 'vitest';
import { type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { block, busyApp, times, tlsFlags, untilInFlight } from './busy.ts';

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
  let cluster: SpawnedCluster;
  const sockets: Socket[] = [];
  beforeAll(async () => {
    cluster = await startClusterForFile({ app: busyApp, nodes: 1, flags });
    return () => sockets.forEach((socket) => void socket.destroy());
  });

  async function open(): Promise<Socket> {
    const socket = connect({ port: Number(new URL(cluster.url).port), host: '127.0.0.1', noDelay: true });
    sockets.push(socket.on('error', () => {}));
    await once(socket, 'connect');
    return socket;
  }

  /** A connection that has waited in the port's backlog for half a second, behind many others. */
  async function openBehindOthers(): Promise<Socket> {
    const { balancers, supervisor } = await cluster.status();
    const pid = Number(balancers[0]?.pid);
    // The supervisor would replace a balancer that is stopped for 3 s, which a busy machine can need for these connections.
    process.kill(supervisor.pid, 'SIGSTOP');
    process.kill(pid, 'SIGSTOP');
    const first = (await open()).resume().end();
    const others = await Promise.all(times(1_000, open));
    const last = await open();
    process.kill(pid, 'SIGCONT');
    await once(first, 'close');
    process.kill(pid, 'SIGSTOP');
    await sleep(500);
    process.kill(pid, 'SIGCONT');
    process.kill(supervisor.pid, 'SIGCONT');
    await Promise.all(others.map((socket) => once(socket.resume().end(), 'close')));
    return last;
  }

  test('a request whose connection has waited to be accepted goes before those that came meanwhile', async () => {
    const blocker = speak(await open());
    const users = await Promise.all(times(100, async () => speak(await open())));
    const newClient = speak(await openBehindOthers());
    const unblock = await block(cluster, blocker);
    const served: Get[] = [];
    const clicks = [...users, newClient].map(async (get) => (await get('/page?ms=5')) === 200 && served.push(get));
    await untilInFlight(cluster, 102);
    await Promise.all([unblock(), ...clicks]);
    expect(served).toHaveLength(101);
    expect(served.indexOf(newClient)).toBeLessThan(75);
  });

  test('no click of a crowd that arrives at once waits for more than two rounds of the crowd', async () => {
    const users = 200;
    let [pages, slowest] = [0, 0];
    const clickOn = async (): Promise<void> => {
      let before = pages;
      const get = speak(await open());
      for (; pages < 4 * users; before = ++pages) {
        expect(await get('/page?ms=5')).toBe(200);
        slowest = Math.max(slowest, pages - before);
      }
    };
    await Promise.all(times(users, clickOn));
    expect(slowest).toBeLessThan(2 * users);
  });
});
