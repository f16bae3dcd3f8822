// Requests of each kind wait for a blocked or a starting app, and their clients close, reset or cancel.
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { connect as connectHttp2, constants } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { Agent, request } from 'undici';
import { beforeAll, describe, expect, test } from 'vitest';
import { type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';
import { block, busyApp, readMetric, times, tlsFlags, untilInFlight } from './busy.ts';

interface Kind {
  readonly method: string;
  readonly lines?: string;
  readonly body?: string;
}

const kinds: Readonly<Record<string, Kind>> = {
  'a GET': { method: 'GET' },
  'a POST': { method: 'POST', body: '{}' },
  'an upload': { method: 'POST', body: 'x'.repeat(70_000) },
  'a WebSocket': {
    method: 'GET',
    lines:
      'connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n',
  },
};

/** Sends a request on a connection of its own, and returns how its client leaves. `at` chooses among the ways to leave. */
type Send = (tcp: Socket, kind: Kind, path: string, at: number) => Promise<() => void>;

const secure = (socket: Socket, protocol: string): Socket =>
  connectTls({ socket, rejectUnauthorized: false, ALPNProtocols: [protocol] }).on('error', () => {});

const overHttp1 =
  (wrap: (tcp: Socket) => Socket = (tcp) => tcp): Send =>
  async (tcp, { method, lines = '', body = '' }, path, at) => {
    const socket = wrap(tcp).resume();
    const length = body === '' ? '' : `content-length: ${body.length}\r\n`;
    const head = `${method} ${path} HTTP/1.1\r\nhost: localhost\r\n${lines}${length}\r\n`;
    await new Promise((resolve) => socket.write(head + body, resolve));
    return () => void (at % 2 === 0 ? socket.destroy() : tcp.resetAndDestroy());
  };

const overHttp2: Send = async (tcp, { method, body }, path, at) => {
  const session = connectHttp2('https://localhost', { createConnection: () => secure(tcp, 'h2') }).on(
    'error',
    () => {},
  );
  await once(session, 'remoteSettings');
  const stream = session.request({ ':method': method, ':path': path }).on('error', () => {});
  if (body !== undefined) await new Promise((resolve) => stream.end(body, () => resolve(null)));
  return () => (at % 2 === 0 ? stream.close(constants.NGHTTP2_CANCEL) : session.destroy());
};

describe.each<{ name: string; flags: readonly string[]; send: Send }>([
  { name: 'in the fast lane', flags: [], send: overHttp1() },
  { name: 'in the careful lane', flags: ['--lane', 'careful'], send: overHttp1() },
  { name: 'with TLS', flags: tlsFlags, send: overHttp1((tcp) => secure(tcp, 'http/1.1')) },
  { name: 'with HTTP/2', flags: [...tlsFlags, '--http2'], send: overHttp2 },
])('$name', ({ flags, send }) => {
  const dispatcher = new Agent({ connect: { rejectUnauthorized: false } });
  const sockets: Socket[] = [];
  let cluster: SpawnedCluster;
  let clicks = 0;
  beforeAll(async () => {
    cluster = await startClusterForFile({ app: busyApp, nodes: 1, flags: [...flags, '--health-path', '/health'] });
    return async () => {
      for (const socket of sockets) socket.destroy();
      await dispatcher.destroy();
    };
  });

  const urlOf = (path: string): URL => new URL(path, cluster.url);
  const get = async (path: string): Promise<string> => (await request(urlOf(path), { dispatcher })).body.text();

  async function sendAs(name: string, kind: Kind, at: number): Promise<() => void> {
    const tcp = connect({ port: Number(urlOf('/').port), host: '127.0.0.1', noDelay: true }).on('error', () => {});
    sockets.push(tcp);
    await once(tcp, 'connect');
    return send(tcp, kind, `/?name=${name}`, at);
  }

  /** Twenty clients send a request one after the other, and leave. `resume` lets the app run again. Checks what the app has seen. */
  async function leaveUntil(kind: Kind, resume: () => unknown, inFlight: number | null): Promise<void> {
    const prefix = `click${clicks++}-`;
    const names = times(20, (at) => `${prefix}${at}`);
    const leaves: (() => void)[] = [];
    for (const [at, name] of names.entries()) {
      leaves.push(await sendAs(name, kind, at));
      // The balancer needs several turns to read an upload, and has to have each request before the next one comes.
      for (const _ of [1, 2, 3]) await get('/health');
    }
    if (inFlight !== null) await untilInFlight(cluster, inFlight + names.length);
    // The balancer takes a close for a client that has left only when it comes late, and a while after it has come.
    await sleep(500);
    for (const leave of leaves) leave();
    await sleep(500);
    await resume();
    const ownOf = async (list: 'seen' | 'bodies'): Promise<string[]> =>
      (JSON.parse(await get('/')) as Record<typeof list, string[]>)[list].filter((name) => name.startsWith(prefix));
    // A read is not kept for a worker that starts.
    const expected = inFlight === null && kind.method === 'GET' ? [] : names;
    await waitUntil(async () => (await ownOf('seen')).length >= expected.length, { what: 'the app to have them' });
    await untilInFlight(cluster, 0);
    // undici, which sends uploads and all requests of the careful lane, takes open and new connections in an order of its own.
    const hasOrder = inFlight === null || (!flags.includes('careful') && (kind.body ?? '').length < 1_000);
    const arrange = (list: string[]): string[] => (hasOrder ? list : [...list].sort());
    expect(arrange(await ownOf('seen'))).toEqual(arrange(expected));
    if (kind.body !== undefined)
      expect((await ownOf('bodies')).sort()).toEqual(names.map((name) => `${name} ${kind.body?.length}`).sort());
    expect(await readMetric(cluster, 'limpet_dropped_writes_total')).toBe(0);
  }

  describe.each(Object.entries(kinds).filter(([, { lines }]) => send !== overHttp2 || lines === undefined))(
    '%s whose client has left',
    (_, kind) => {
      test('runs after a block', async () => leaveUntil(kind, await block(cluster, get), 1));

      test('runs in its turn after a start, unless it is a read', async () => {
        const hold = join(cluster.folder, 'hold');
        writeFileSync(hold, '');
        await cluster.kill('n1');
        await waitUntil(async () => (await cluster.status()).nodes[0]?.health !== 'alive', { what: 'the death' });
        await leaveUntil(kind, () => rmSync(hold), null);
        await cluster.settled();
      });
    },
  );
});
