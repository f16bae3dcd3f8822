import { connect as connectHttp2 } from 'node:http2';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { clientLimitsDefault } from '@limpet/config';
import { nodeIdAt } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { proxyHeaderBytesMax } from '../../../packages/balancer/src/limits/limits.ts';
import { request } from '../rig/duties.ts';
import { ask as askHttp2 } from '../rig/http2-rig.ts';
import { respondWithTarget } from '../rig/recording-upstream.ts';
import { type RawClient, Rig, type RigOptions, until } from '../rig/rig.ts';
import { valuesOf } from '../rig/strict-reader.ts';

/** Behind other balancers: whom they say the client is, and what they are told of this one. */

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

type Warned = { readonly peer: string; readonly why: string; readonly untold: number };

/** A balancer that trusts its loopback clients, and what it warned of. */
async function start(welcome: RigOptions['welcome'], bounds: RigOptions['bounds'] = {}): Promise<Warned[]> {
  const warned: Warned[] = [];
  const log = { warn: (what: Warned) => warned.push(what), error: () => {} };
  rig = await Rig.start({
    welcome: { trustProxy: ['loopback'], ...welcome },
    bounds,
    log: log as unknown as RigOptions['log'] & {},
  });
  rig.upstream.script = respondWithTarget;
  return warned;
}

/** A field of the last request that the worker got. */
const received = (name: string): readonly string[] => valuesOf(rig.upstream.requests.at(-1)?.fields ?? [], name);

describe.each(['auto', 'careful'] as const)('a proxy, in the lane %s', (lane) => {
  test.each([
    ['is named once with the option if it reports TLS and is not trusted', [], 'https', ['plain HTTP']],
    ['is not named if it is trusted', ['loopback'], 'https', []],
    ['is named once if it reports clients over plain HTTP and is not trusted', [], 'http', ['one address for all']],
  ])('%s', async (_, trustProxy, protocol, causes) => {
    const texts: string[] = [];
    const log = {
      debug: () => {},
      warn: (_fields: object, text?: string) => void texts.push(text ?? ''),
      error: () => {},
    };
    rig = await Rig.start({ welcome: { trustProxy, lane }, log });
    rig.upstream.script = respondWithTarget;
    for (let client = 0; client < 3; client++)
      await fetch(`http://127.0.0.1:${rig.port}/`, {
        headers: { 'x-forwarded-proto': protocol, 'x-forwarded-for': `192.0.2.${client}` },
      });
    expect(texts).toEqual(causes.map((cause) => expect.stringMatching(`${cause}.*--trust-proxy 127.0.0.1$`)));
  });
});

describe('X-Forwarded-* and Forwarded', () => {
  const spoofed = [
    'X-Forwarded-For: 1.1.1.1',
    'x-forwarded-for: 2.2.2.2:99',
    'X-Forwarded-Proto: https',
    'X-Forwarded-Host: shop.example',
    'X-Forwarded-Port: 99',
    'X-Forwarded-Anything: x',
    'X_Forwarded_For: 3.3.3.3',
    'X_Forwarded_User: anna',
    'Forwarded: for=4.4.4.4;proto=https',
    'X-Real-IP: 5.5.5.5',
  ];
  const relayed = ['x-forwarded-port', 'x-forwarded-anything', 'x-real-ip'];
  const dropped = ['x_forwarded_for', 'x_forwarded_user', 'forwarded'];

  test('of a trusted proxy get client, protocol and host appended, and its other such fields stay as they are', async () => {
    await start({});
    await rig.ask(request('/', spoofed));
    expect(received('x-forwarded-for')).toEqual(['1.1.1.1, 2.2.2.2, 127.0.0.1']);
    expect(received('x-forwarded-proto')).toEqual(['https']);
    expect(received('x-forwarded-host')).toEqual(['shop.example']);
    expect(relayed.map(received)).toEqual([['99'], ['x'], ['5.5.5.5']]);
    expect(dropped.flatMap(received)).toEqual([]);
  });

  test('of another machine are replaced by what the connection shows', async () => {
    await start({ proxyProtocol: true });
    await send([line + request('/', spoofed)]);
    expect(received('x-forwarded-for')).toEqual(['1.2.3.4']);
    expect(received('x-forwarded-proto')).toEqual(['http']);
    expect(received('x-forwarded-host')).toEqual(['a']);
    expect([...relayed, ...dropped, 'limpet-local'].flatMap(received)).toEqual([]);
  });

  test.each([
    ['auto', []],
    ['careful', []],
    ['auto', ['shop.example']],
  ] as const)('of a local program reach the app, and Limpet believes none: lane %s, names %j', async (lane, names) => {
    await start({ trustProxy: ['10.0.0.0/8', 'linklocal'], lane, serverNames: names });
    await rig.ask(request('/', spoofed));
    expect(received('x-forwarded-for')).toEqual(['1.1.1.1, 2.2.2.2:99']);
    expect(received('x-forwarded-proto')).toEqual(['https']);
    expect(received('x-forwarded-host')).toEqual(['shop.example']);
    expect(relayed.map(received)).toEqual([...(names.length > 0 ? [[], []] : [['99'], ['x']]), ['5.5.5.5']]);
    expect(dropped.flatMap(received)).toEqual([]);
    expect(received('limpet-client')).toEqual([expect.stringMatching(/^127\.0\.0\.1 \d+ http$/)]);
  });

  test.each(['auto', 'careful'] as const)("of a local program are each request's own: lane %s", async (lane) => {
    await start({ trustProxy: [], lane });
    const client = rig.client();
    for (const [at, paths] of [['/admin'], ['/shop'], [], ['/admin']].entries()) {
      client.send(
        request(
          '/',
          paths.map((path) => `X-Forwarded-Uri: ${path}`),
        ),
      );
      await client.finals(at + 1);
      expect(received('x-forwarded-uri')).toEqual(paths);
    }
  });
});

const line = 'PROXY TCP4 1.2.3.4 10.0.0.1 12345 443\r\n';
const binary = (rest: string, length = rest.length): string =>
  `\r\n\r\n\0\r\nQUIT\n\x21\x11${String.fromCharCode(length >> 8, length & 0xff)}${rest}`;
const four = '\x01\x02\x03\x04\x0a\0\0\x01\x30\x39\x01\xbb';

/** Sends the pieces and gives the client, once it has an answer or is closed. */
async function send(pieces: readonly string[], client: RawClient = rig.client()): Promise<RawClient> {
  client.methods.push('GET');
  await client.sendPieces(pieces);
  await client.finals(1);
  return client;
}

describe('with the PROXY protocol, the balancer', () => {
  const get = request('/p', ['X-Forwarded-For: 9.9.9.9']);
  const headers: readonly [what: string, header: string, client: string][] = [
    ['v1', line, '1.2.3.4'],
    ['v1 of IPv6', 'PROXY TCP6 2001:db8::1 ::1 1 2\r\n', '2001:db8::1'],
    ['v2', binary(four), '1.2.3.4'],
    ['v2 with TLVs', binary(`${four}\x01\0\x02h2\xee\0\x01\0`), '1.2.3.4'],
    // The proxy itself, which is trusted: what it says of its client is believed.
    ['v1 UNKNOWN', 'PROXY UNKNOWN\r\n', '9.9.9.9, 127.0.0.1'],
    ['v2 LOCAL', '\r\n\r\n\0\r\nQUIT\n\x20\0\0\0', '9.9.9.9, 127.0.0.1'],
  ];
  for (const [what, header, client] of headers) {
    test(`shows the app ${client} for ${what}, however the header is split into packets`, async () => {
      const warned = await start({ proxyProtocol: true });
      for (const pieces of [[header + get], [...(header + get)], [header, get]]) {
        const { responses } = await send(pieces);
        expect(responses.finals[0]?.status).toBe(200);
        expect(received('x-forwarded-for')).toEqual([client]);
      }
      expect(warned).toEqual([]);
    });
  }

  test('believes X-Forwarded-For only if the header names a client that is trusted itself', async () => {
    await start({ proxyProtocol: true, trustProxy: ['loopback', '1.2.3.4'] });
    await send([line + get]);
    expect(received('x-forwarded-for')).toEqual(['9.9.9.9, 1.2.3.4']);
    await send([line.replace('1.2.3.4', '1.2.3.5') + get]);
    expect(received('x-forwarded-for')).toEqual(['1.2.3.5']);
  });

  test('applies the header to every request of the connection, and refuses a second header', async () => {
    await start({ proxyProtocol: true });
    const client = await send([line + get]);
    await send([get], client);
    await until(() => client.responses.finals.length === 2);
    expect(received('x-forwarded-for')).toEqual(['1.2.3.4']);
    client.send(line + get);
    await client.closed();
    expect(client.responses.finals.map(({ status }) => status)).toEqual([200, 200, 400]);
    expect(rig.upstream.requests).toHaveLength(2);
  });

  const refused: readonly [what: string, bytes: string, why: string][] = [
    ['none', get, 'no PROXY header'],
    ['none, TLS', '\x16\x03\x01\x02\0', 'no PROXY header'],
    ['garbage in it', `PROXY TCP4 nobody 10.0.0.1 1 2\r\n${get}`, 'no addresses of TCP4'],
    ['a line of 108 bytes', `PROXY UNKNOWN ${'x'.repeat(92)}\r\n${get}`, 'a line of more than 107 bytes'],
    ['one byte too long', binary(four, proxyHeaderBytesMax - 15), `a header of more than ${proxyHeaderBytesMax} bytes`],
  ];
  for (const [what, bytes, why] of refused) {
    test(`closes the connection of a trusted proxy without a response, and logs why: ${what}`, async () => {
      const warned = await start({ proxyProtocol: true });
      const client = rig.client();
      client.send(bytes);
      await client.closed();
      expect([client.text, rig.upstream.requests.length]).toEqual(['', 0]);
      expect(warned).toEqual([{ peer: '127.0.0.1', why, untold: 0 }]);
    });
  }

  test('logs a connection that ends within its header, but not one that has sent nothing', async () => {
    const warned = await start({ proxyProtocol: true });
    const [half, nothing] = [rig.client(), rig.client()];
    nothing.socket.end();
    await nothing.closed();
    half.send('PROXY TCP4 1.2');
    half.socket.end();
    await half.closed();
    expect(warned.map(({ why }) => why)).toEqual(['half a PROXY header']);
  });

  test('logs one line for many connections of a misconfigured proxy', async () => {
    const warned = await start({ proxyProtocol: true });
    for (let times = 0; times < 20; times += 1) {
      const client = rig.client();
      client.send(get);
      await client.closed();
    }
    expect(warned).toHaveLength(1);
  });

  test("counts connections by client, and does not count the proxy's own", async () => {
    await start({ proxyProtocol: true, clientLimits: { ...clientLimitsDefault, addressConnections: 2 } });
    const statusOf = async (header: string): Promise<number | undefined> =>
      (await send([header + get])).responses.finals[0]?.status;
    const one = [await statusOf(line), await statusOf(line), await statusOf(line)];
    expect(one).toEqual([200, 200, 429]);
    expect(await statusOf(line.replace('1.2.3.4', '1.2.3.5'))).toBe(200);
    for (let times = 0; times < 4; times += 1) expect(await statusOf('PROXY UNKNOWN\r\n')).toBe(200);
  });

  test('limits the connections that wait for their header, logs one too many, and reuses a free place at once', async () => {
    const warned = await start({ proxyProtocol: true }, { proxyWaiting: 3 });
    const waiting = [rig.client(), rig.client(), rig.client()];
    await until(() => waiting.every(({ socket }) => !socket.connecting));
    const fourth = rig.client();
    await fourth.closed();
    expect([fourth.text, rig.upstream.bytes]).toEqual(['', '']);
    expect(warned.map(({ why }) => why)).toEqual(['too many connections wait for their PROXY header']);
    const [first, ...others] = waiting;
    expect((await send([line + get], first)).responses.finals[0]?.status).toBe(200);
    // Those that have sent theirs count with all the others.
    expect((await send([line + get])).responses.finals[0]?.status).toBe(200);
    for (const client of others) expect((await send([line + get], client)).responses.finals[0]?.status).toBe(200);
  });

  test('closes a connection that is silent after its header, without a response', async () => {
    await start({ proxyProtocol: true, clientLimits: { ...clientLimitsDefault, firstByteMs: 50 } });
    const client = rig.client();
    client.send(line);
    await client.closed();
    expect(client.text).toBe('');
  });

  test('neither expects nor reads a header from an untrusted address', async () => {
    await start({ proxyProtocol: true, trustProxy: ['10.0.0.0/8'] });
    expect((await send([get])).responses.finals[0]?.status).toBe(200);
    expect(received('limpet-client')).toEqual([expect.stringMatching(/^127\.0\.0\.1 /)]);
    expect((await send([line + get])).responses.finals[0]?.status).toBe(400);
    expect(rig.upstream.requests).toHaveLength(1);
  });

  test('refuses a header if the option is off', async () => {
    await start({});
    expect((await send([line + get])).responses.finals[0]?.status).toBe(400);
  });

  test("keeps the client's address for a request with an unsupported upgrade", async () => {
    await start({ proxyProtocol: true });
    const h2c = request('/h', ['Connection: Upgrade, HTTP2-Settings', 'Upgrade: h2c', 'HTTP2-Settings: AA']);
    expect((await send([line + h2c])).responses.finals[0]?.status).toBe(200);
    expect(received('x-forwarded-for')).toEqual(['1.2.3.4']);
  });
});

describe('PROXY protocol in front of TLS', () => {
  const file = (name: string): string => fileURLToPath(new URL(`../../fixtures/tls/${name}`, import.meta.url));
  const tls = [{ cert: file('one.cert.pem'), key: file('one.key.pem') }];

  /** Sends a header, then makes a handshake on the same connection and sends the text. */
  async function ask(header: string, text: string): Promise<string> {
    const { socket } = rig.client();
    socket.removeAllListeners('data').pause();
    socket.write(header, 'latin1');
    const secure = connectTls({ socket, rejectUnauthorized: false });
    let response = '';
    let isOver = false;
    secure.on('data', (chunk: Buffer) => {
      response += chunk.toString('latin1');
    });
    secure
      .on('error', () => {})
      .on('close', () => {
        isOver = true;
      });
    secure.write(text);
    await until(() => isOver);
    return response;
  }

  for (const header of [line, binary(four)]) {
    test(`shows the app the client and https if ${JSON.stringify(header.slice(0, 16))} precedes the handshake`, async () => {
      await start({ proxyProtocol: true, tls });
      const get = request('/t', ['Connection: close', 'X-Forwarded-Proto: http']);
      const both = await Promise.all([ask(header, get), ask(header.replace('1.2.3.4', '1.2.3.5'), get)]);
      expect(both.map((text) => text.slice(0, 15))).toEqual(['HTTP/1.1 200 OK', 'HTTP/1.1 200 OK']);
      const seen = rig.upstream.requests.map(({ fields }) => valuesOf(fields, 'x-forwarded-for')[0]);
      expect(seen.sort()).toEqual(header === line ? ['1.2.3.4', '1.2.3.5'] : ['1.2.3.4', '1.2.3.4']);
      expect(received('x-forwarded-proto')).toEqual(['https']);
    });
  }

  test('serves an unsupported upgrade as a plain request', async () => {
    await start({ proxyProtocol: true, tls });
    const h2c = request('/h', ['Connection: Upgrade, close', 'Upgrade: h2c']);
    expect(await ask(line, h2c)).toMatch(/^HTTP\/1\.1 200 OK\r\n/);
    expect(received('x-forwarded-for')).toEqual(['1.2.3.4']);
  });

  test("gives every HTTP/2 stream the client's address, and serves the health path there too", async () => {
    await start({ proxyProtocol: true, tls, http2: true, healthPath: '/healthz' });
    const { socket } = rig.client();
    socket.removeAllListeners('data').pause();
    socket.write(line, 'latin1');
    const secure = connectTls({ socket, rejectUnauthorized: false, ALPNProtocols: ['h2'] });
    const session = connectHttp2('https://a', { createConnection: () => secure });
    session.on('error', () => {});
    for (const path of ['/one', '/two']) {
      expect((await askHttp2(session, { ':path': path })).status).toBe(200);
      expect(received('x-forwarded-for')).toEqual(['1.2.3.4']);
    }
    expect(await askHttp2(session, { ':path': '/healthz' })).toMatchObject({ status: 200, body: 'ok\n' });
    expect(rig.upstream.requests).toHaveLength(2);
    session.destroy();
  });

  test('closes a connection whose handshake has no header before it, and logs why', async () => {
    const warned = await start({ proxyProtocol: true, tls });
    expect(await ask('', request('/t'))).toBe('');
    expect(warned.map(({ why }) => why)).toEqual(['no PROXY header']);
  });
});

describe('the health path', () => {
  const paths = ['/healthz', '/healthz?verbose=1'];
  const askAt = (path: string, method = 'GET', lines: readonly string[] = []) => rig.ask(request(path, lines, method));

  test('gives 200 to GET and HEAD if a node is ready, without naming nodes or asking a worker', async () => {
    await start({ healthPath: '/healthz' });
    for (const path of paths) {
      for (const method of ['GET', 'HEAD']) {
        const { response, text } = await askAt(path, method);
        expect(response?.status).toBe(200);
        const head = text.split('\r\n\r\n')[0]?.split('\r\n') ?? [];
        expect(head.map((field) => field.split(':')[0])).toEqual([
          ...['HTTP/1.1 200 OK', 'Content-Type', 'Content-Length', 'Cache-Control'],
          ...['Connection', 'Keep-Alive', 'Date'],
        ]);
        expect(response?.body).toBe(method === 'HEAD' ? '' : 'ok\n');
      }
    }
    expect(rig.upstream.requests).toEqual([]);
  });

  test('gives 405 with Allow to other methods, and treats an upgrade as a plain request', async () => {
    await start({ healthPath: '/healthz' });
    for (const method of ['POST', 'PUT', 'DELETE', 'OPTIONS']) {
      const { response } = await askAt('/healthz', method);
      expect([response?.status, valuesOf(response?.fields ?? [], 'allow')]).toEqual([405, ['GET, HEAD']]);
    }
    const upgrade = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13', 'Sec-WebSocket-Key: x'];
    expect((await askAt('/healthz', 'GET', upgrade)).response?.status).toBe(200);
    expect(rig.upstream.requests).toEqual([]);
  });

  test('leaves similar paths to the app, and all paths if the option is not set', async () => {
    await start({ healthPath: '/healthz' });
    const others = ['/healthz/', '//healthz', '/HEALTHZ', '/healthz%20', '/x/../healthz', '/healthzz'];
    for (const path of others) await askAt(path);
    expect(rig.upstream.requests.map(({ target }) => target)).toEqual(others);
    await rig.close();
    await start({});
    await askAt('/healthz');
    expect(rig.upstream.requests).toHaveLength(1);
  });

  test('gives 503 at once if no node is ready', async () => {
    await start({ healthPath: '/healthz' });
    rig.cluster.publishWithout([nodeIdAt(1)]);
    const client = rig.client();
    const statuses = (): readonly number[] => client.responses.finals.map(({ status }) => status);
    while (statuses().at(-1) !== 503)
      await send([request('/healthz')], client).then(() => until(() => statuses().length === client.methods.length));
    expect(client.responses.finals.at(-1)?.body).toBe('not ready\n');
    expect(rig.upstream.requests).toEqual([]);
  });

  test('gives 503 on an open connection during a stop, and then closes it', async () => {
    await start({ healthPath: '/healthz' });
    const client = await send([request('/healthz')]);
    rig.cluster.balancer?.stop(10_000);
    // The port closes two turns later: until then requests are served as ever.
    while (client.responses.finals.at(-1)?.status === 200) {
      client.methods.push('GET');
      client.send(request('/healthz'));
      await until(() => client.responses.finals.length === client.methods.length);
    }
    expect(client.responses.finals.at(-1)?.status).toBe(503);
    expect(valuesOf(client.responses.finals.at(-1)?.fields ?? [], 'connection')).toEqual(['close']);
    await client.closed();
  });
});
