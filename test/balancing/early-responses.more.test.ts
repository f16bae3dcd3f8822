import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Agent, type IncomingMessage, request } from 'node:http';
import { constants } from 'node:http2';
import { connect } from 'node:net';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { connectHttp2, http2Welcome, responseOf } from '../http/rig/http2-rig.ts';
import { endClusters, type SpawnedCluster, startClusterForFile, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

let cluster: SpawnedCluster;
let port: number;
beforeAll(async () => {
  const app = fileURLToPath(new URL('upload-app.mjs', import.meta.url));
  const tls = http2Welcome.tls.flatMap(({ cert, key }) => ['--tls-cert', cert, '--tls-key', key]);
  // The balancer gives up an unread body after a minute, so only a shorter drain shows whether the worker does.
  const flags = [...tls, '--http2', '--adopt-sessions', 'on', '--drain-time', '50s'];
  cluster = await startClusterForFile({ app, nodes: 1, flags });
  // The TLS port takes plain HTTP from this machine.
  port = Number(new URL(cluster.url).port);
});
afterAll(() => endClusters());

const digestOf = (body: Buffer): string => createHash('sha256').update(body).digest('hex');
const get = async (path: string, cookie = ''): Promise<unknown> =>
  (await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } })).json();
const endOf = (name: string): Promise<unknown> => waitUntil(() => get(`/seen/${name}`));

interface OpenUpload {
  readonly stream: Writable;
  readonly status: number;
  readonly cookie: string;
  /** Ends the client's connection. */
  leave(): void;
}

type Begin = (path: string, first: Buffer, bytes: number | null) => Promise<OpenUpload>;
const lengthOf = (bytes: number | null) => (bytes === null ? {} : { 'content-length': bytes });

/** Each sends the first part of a body, and resolves when it has the whole response. `bytes`: null for no Content-Length. */
const clients: Readonly<Record<string, Begin>> = {
  'HTTP/1.1': async (path, first, bytes) => {
    const agent = new Agent({ keepAlive: true });
    onTestFinished(() => agent.destroy());
    const stream = request({ host: '127.0.0.1', port, path, method: 'POST', headers: lengthOf(bytes), agent });
    stream.on('error', () => {}).write(first);
    const [response] = (await once(stream, 'response')) as [IncomingMessage];
    await text(response);
    const cookie = response.headers['set-cookie']?.map((line) => line.split(';')[0]).join('; ') ?? '';
    return { stream, status: response.statusCode ?? 0, cookie, leave: () => agent.destroy() };
  },
  'HTTP/2': async (path, first, bytes) => {
    const socket = connectTls({ host: '127.0.0.1', port, ALPNProtocols: ['h2'], rejectUnauthorized: false });
    const session = connectHttp2(port, { createConnection: () => socket });
    onTestFinished(() => session.destroy());
    const stream = session.request({ ':method': 'POST', ':path': path, ...lengthOf(bytes) });
    stream.on('error', () => {}).write(first);
    const [[fields]] = await Promise.all([once(stream, 'response'), once(stream.resume(), 'end')]);
    const cookie = fields['set-cookie']?.map((line: string) => line.split(';')[0]).join('; ') ?? '';
    // A reset would discard what the kernel has not delivered yet.
    const leave = (): void => void (stream.closed ? session.close() : socket.destroy());
    return { stream, status: fields[':status'], cookie, leave };
  },
};

/** Writes the whole request before it reads, as most browsers and Python do. Resolves with the response. */
async function sendBeforeReading(path: string, body: Buffer, lines = ''): Promise<string> {
  const socket = connect(port, '127.0.0.1').pause();
  onTestFinished(() => void socket.destroy());
  socket.write(`POST ${path} HTTP/1.1\r\nHost: a\r\n${lines}Content-Length: ${body.length}\r\n\r\n`);
  expect(await new Promise((resolve) => socket.write(body, resolve))).toBeFalsy();
  return String((await once(socket.resume(), 'data'))[0]);
}

describe.each(Object.entries(clients))('over %s, an app that responds first', (_, begin) => {
  test.each([
    [30_000, true],
    [900_000, true],
    [5_000_000, false],
  ])('gets all %i bytes, and its session is saved (with a length: %s)', async (bytes, hasLength) => {
    const [name, body] = [randomUUID(), randomBytes(bytes)];
    const { stream, status, cookie } = await begin(`/read/${name}`, body.subarray(0, 1_000), hasLength ? bytes : null);
    stream.end(body.subarray(1_000));
    expect([status, await endOf(name), await get('/uploads', cookie)]).toEqual([202, digestOf(body), 1]);
  });

  test('gets all from a client that leaves as soon as it has sent it, although it reads slowly', async () => {
    const [name, body] = [randomUUID(), randomBytes(900_000)];
    const { stream, leave } = await begin(`/read/${name}?pauseMs=40`, body.subarray(0, 1_000), body.length);
    await once(stream.end(body.subarray(1_000)), 'close');
    leave();
    expect(await endOf(name)).toBe(digestOf(body));
  });

  test.each([30_000, 900_000, null])('gets an error for a body that is cut (length: %s)', async (bytes) => {
    const name = randomUUID();
    (await begin(`/read/${name}`, randomBytes(1_000), bytes)).leave();
    expect(await endOf(name)).toBe('ECONNRESET');
  });
});

describe('an app that responds first', () => {
  test.each([
    [202, 'Connection: close\r\n'],
    [303, ''],
    [403, ''],
  ])('with %i gets all from a client that reads only afterwards', async (status, lines) => {
    const [name, body] = [randomUUID(), randomBytes(20_000_000)];
    expect(await sendBeforeReading(`/read/${name}?status=${status}`, body, lines)).toContain(` ${status} `);
    expect(await endOf(name)).toBe(digestOf(body));
  });

  test('gets all, although it has read only buffered bytes by then', async () => {
    const [name, body] = [randomUUID(), randomBytes(250_000)];
    expect(await sendBeforeReading(`/late/${name}`, body)).toContain(' 202 ');
    expect(await endOf(name)).toBe(digestOf(body));
  });

  test.each(['pipeline', 'lines', 'again'])('outlives a cancelled upload that it reads carelessly: %s', async (how) => {
    const [name, before] = [randomUUID(), (await cluster.status()).nodes[0]?.pid];
    (await clients['HTTP/1.1']?.(`/careless/${how}/${name}`, randomBytes(100_000), 5_000_000))?.leave();
    expect(await endOf(name)).toBe(before);
  });

  test.each([
    [72_000, 7_500, 5_000_000],
    [100, 3_000, 'ECONNRESET'],
  ])("may pause as its server's keepAliveTimeout of %i ms allows", async (keepAliveMs, pauseMs, expected) => {
    await get(`/keep-alive/${keepAliveMs}`);
    onTestFinished(async () => void (await get('/keep-alive/5000')));
    const ends = ['HTTP/1.1', 'HTTP/2'].map(async (protocol) => {
      const name = randomUUID();
      const upload = await clients[protocol]?.(`/paused/${name}?pauseMs=${pauseMs}`, Buffer.alloc(1_000), 5_000_000);
      upload?.stream.end(Buffer.alloc(4_999_000));
      return endOf(name);
    });
    expect(await Promise.all(ends)).toEqual([expected, expected]);
  });

  test('gets all through a restart, which waits for the body', async () => {
    const [file, body] = [join(temporaryFolder(), 'end'), randomBytes(900_000)];
    const upload = await clients['HTTP/1.1']?.(
      `/read/a?file=${file}&pauseMs=300`,
      body.subarray(0, 1_000),
      body.length,
    );
    upload?.stream.end(body.subarray(1_000));
    await operate(cluster, 'restart');
    expect(readFileSync(file, 'utf8')).toBe(digestOf(body));
  });

  test('holds up no restart with a body that it never reads on', async () => {
    await get('/keep-alive/3600000');
    const upload = await clients['HTTP/1.1']?.('/refuse/200/pause', Buffer.alloc(1_000), 5_000_000);
    upload?.stream.write(Buffer.alloc(3_000_000));
    await operate(cluster, 'restart');
    expect(cluster.output()).not.toMatch(/request was (?:cut|aborted)/);
  });
});

test('an app that sets `finished` and writes to the socket serves the next requests, also its own at the TLS port', async () => {
  for (const path of ['/by-hand', '/by-hand', '/own-call', '/own-call']) expect(await get(path)).toBe('raw');
  // A POST is not sent again if its connection breaks.
  for (const _ of [1, 2, 3]) expect(await sendBeforeReading('/unread', Buffer.alloc(10))).toContain(' 401 ');
});

describe('an app that stops reading a body', () => {
  test.each([65_500, 200_000, 300_000])('of %i bytes serves the next requests', async (bytes) => {
    for (let round = 0; round < 3; round++) {
      expect(await sendBeforeReading('/stop/413', Buffer.alloc(bytes))).toContain(' 413 ');
      expect(await get('/seen/nothing')).toBe(null);
    }
  });

  test.each(['413/drain', '303/drain', '413/pause', '200/pause'])(
    'gets no error for it, as under node: %s',
    async (way) => {
      const [name, before] = [randomUUID(), (await cluster.status()).nodes[0]?.pid];
      const socket = connect(port, '127.0.0.1').on('error', () => {});
      socket.write(
        `POST /refuse/${way}?name=${name} HTTP/1.1\r\nHost: a\r\nContent-Length: 900000\r\n\r\n${'x'.repeat(70_000)}`,
      );
      await once(socket, 'data');
      socket.destroy();
      expect([await endOf(name), (await cluster.status()).nodes[0]?.pid]).toEqual(['closed', before]);
    },
  );

  test.each([200, 413])('lets a client that reads only after 30 MB have its %i', async (status) => {
    expect(await sendBeforeReading(`/stop/${status}`, Buffer.alloc(30_000_000))).toContain(` ${status} `);
  });

  test.each([
    ['/unread', 401],
    ['/stop/413', 413],
    ['/read/refused?status=413', 413],
  ])('at %s has the rest declined in HTTP/2', async (path, status) => {
    const session = connectHttp2(port);
    onTestFinished(() => session.destroy());
    const stream = session.request({ ':method': 'POST', ':path': path });
    stream.write(Buffer.alloc(9_000_000));
    expect(await responseOf(stream)).toMatchObject({ status, reset: constants.NGHTTP2_NO_ERROR });
  });
});

test('a stop waits only for some seconds for a body that the app never reads on, and cuts no request', async () => {
  await get('/keep-alive/3600000');
  const upload = await clients['HTTP/1.1']?.('/refuse/200/pause', Buffer.alloc(1_000), 5_000_000);
  upload?.stream.end(Buffer.alloc(4_999_000));
  await operate(cluster, 'stop');
  expect(cluster.output()).not.toMatch(/request was (?:cut|aborted)/);
});
