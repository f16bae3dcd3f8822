import { describe, expect, test } from 'vitest';
import { request, responseHead } from '../rig/duties.ts';
import {
  idOf,
  respondWithTarget,
  responseTo,
  type Script,
  type UpstreamConnection,
} from '../rig/recording-upstream.ts';
import { type RawClient, until } from '../rig/rig.ts';
import { rigOfFile } from '../rig/rig-of-file.ts';
import { readRequests, valuesOf } from '../rig/strict-reader.ts';
import { agree, agreeing, handshake, opened, pour, proof, standstill, switching, tunnelsOf } from '../rig/upgrades.ts';

/**
 * What a worker answers to an upgrade (RFC 9110 §7.8, RFC 6455 §4.2), up to the moment when a tunnel is open or will never
 * be: what becomes of open ones is in tunnels.test.ts.
 */

const rig = await rigOfFile();

/** A request that must be served as if nothing had happened before it, on whatever connection it is sent. */
async function expectVictimUnharmed(): Promise<void> {
  rig.upstream.script = respondWithTarget;
  const { response } = await rig.ask(request('/victim'));
  expect([response?.status, response?.body]).toEqual([200, 'GET /victim']);
}

describe('what the worker answers', () => {
  test.each([
    ['403', answered('no', ['X-Why: no'], '403 Forbidden'), [403, 'no']],
    ['200', answered('fine'), [200, 'fine']],
    ['200 that speaks of an upgrade', answered('fine', ['Connection: Upgrade', 'Upgrade: websocket']), [200, 'fine']],
    ['421 of its own', answered('app', [], '421 Misdirected Request'), [421, 'app']],
    ['426', answered('', ['Upgrade: foo'], '426 Upgrade Required'), [426, '']],
    ['204', headOnly([], '204 No Content'), [204, '']],
    ['304 with a length', headOnly(['Content-Length: 7'], '304 Not Modified'), [304, '']],
    ['chunks', headOnly(['Transfer-Encoding: chunked'], '401 Unauthorized', '2\r\nno\r\n0\r\n\r\n'), [401, 'no']],
    ['a long body', answered('x'.repeat(100_000), [], '500 x'), [500, 'x'.repeat(100_000)]],
  ] as const)('is a response like any other, and the last of both connections: %s', async (_, script, expected) => {
    rig.upstream.script = script;
    const before = rig.upstream.requests.length;
    const client = await rig.ask(handshake() + request('/smuggled'));
    await client.closed();
    expect([client.response?.status, client.response?.body]).toEqual(expected);
    expect(client.responses).toMatchObject({ rest: 'end', interims: [] });
    expect(client.responses.finals).toHaveLength(1);
    expect(valuesOf(client.response?.fields ?? [], 'connection')).toEqual(['close']);
    expect(valuesOf(client.response?.fields ?? [], 'date')).toHaveLength(1);
    expect(client.text).not.toMatch(/limpet-|^upgrade:/im);
    await expectClosedBehind('/ws');
    expect(rig.upstream.requests.slice(before).map(({ target }) => target)).toEqual(['/ws']);
    await expectVictimUnharmed();
  });

  test("ends the client's connection if it ends with the worker's", async () => {
    rig.upstream.script = (got, { socket }) => socket.end(`${responseHead(got, [], '403 Forbidden')}no`, 'latin1');
    const client = await rig.ask(handshake());
    await client.closed();
    expect(client.responses.finals[0]).toMatchObject({ status: 403, body: 'no' });
    expect(client.text).not.toMatch(/transfer-encoding|content-length/i);
  });

  test('keeps several Set-Cookie in a refusal, and loses a strange reason phrase', async () => {
    rig.upstream.script = answered('', ['Set-Cookie: a=1', 'X-Odd: 1', 'set-cookie: b=2'], '401 a\x07b');
    const { response } = await rig.ask(handshake());
    expect(response?.reason).toBe('Unauthorized');
    expect(response?.fields.slice(0, 3)).toEqual([
      ['Set-Cookie', 'a=1'],
      ['X-Odd', '1'],
      ['set-cookie', 'b=2'],
    ]);
  });

  test('reaches a client that goes on sending, whole and without a reset, and nobody reads what the client has sent', async () => {
    rig.upstream.script = answered('no', [], '403 Forbidden');
    const client = rig.client();
    const errors: unknown[] = [];
    client.socket.on('error', (error) => errors.push(error));
    const before = rig.upstream.bytes.length;
    client.socket.allowHalfOpen = true;
    client.send(handshake() + request('/smuggled').repeat(20_000));
    await until(() => client.socket.readableEnded);
    expect(client.responses.finals.map(({ status, body }) => [status, body])).toEqual([[403, 'no']]);
    // It is in the middle of something, more than the kernel would keep for anyone.
    client.socket.end(request('/smuggled').repeat(150_000));
    await client.closed();
    expect(errors).toEqual([]);
    expect(rig.upstream.bytes.slice(before)).not.toContain('/smuggled');
  });

  test('is held back if it is a large refusal that the client reads slowly', async () => {
    const body = 'x'.repeat(30_000_000);
    let poured: { readonly taken: number } | null = null;
    rig.upstream.script = (got, connection) => {
      connection.send(responseHead(got, [`Content-Length: ${body.length}`], '403 Forbidden'));
      poured = pour(connection, body);
    };
    const client = rig.client();
    client.socket.pause();
    client.send(handshake());
    await until(() => poured !== null);
    const { taken } = await standstill(rig, poured ?? { taken: 0 });
    expect(taken).toBeLessThan(body.length);
    client.socket.resume();
    await client.closed();
    expect(client.responses.finals[0]?.body.length).toBe(body.length);
  });

  test.each([
    ['two lengths', ['Content-Length: 2', 'Content-Length: 3']],
    ['a coding of several words', ['Transfer-Encoding: ,chunked']],
    ['another request id beside its own', ['limpet-request: 00000000000000000000000000000000', 'Content-Length: 2']],
  ])('becomes a 502 that shows nothing of it, if it is a refusal with %s', async (_, lines) => {
    rig.upstream.script = (got, connection) => connection.send(`${responseHead(got, lines, '403 EVIL')}no`);
    const client = await rig.ask(handshake());
    await client.closed();
    expect(client.responses.finals.map(({ status }) => status)).toEqual([502]);
    expect(client.text).not.toContain('EVIL');
    await expectClosedBehind('/ws');
    await expectVictimUnharmed();
  });

  test.each([
    ['a length beside its chunks', ['Content-Length: 9', 'Transfer-Encoding: chunked'], '2\r\nno\r\n0\r\n\r\n'],
    ['the same length twice', ['Content-Length: 2', 'Content-Length: 2'], 'no'],
  ])('is a response like any other, if it is a refusal with %s', async (_, lines, body) => {
    rig.upstream.script = (got, connection) => connection.send(`${responseHead(got, lines, '403 Forbidden')}${body}`);
    const { response } = await rig.ask(handshake());
    expect([response?.status, response?.body]).toEqual([403, 'no']);
  });

  test.each([
    ['no HTTP at all', 'SSH-2.0-evil\r\n\r\n'],
    ['no request id', 'HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nEVIL'],
    ['a head that does not end', `HTTP/1.1 200 OK\r\nX: ${'x'.repeat(70_000)}`],
  ])('becomes a 502 if it is %s', async (_, text) => {
    rig.upstream.script = (_got, connection) => connection.send(text);
    expect((await rig.ask(handshake())).response?.status).toBe(502);
    await expectClosedBehind('/ws');
    await expectVictimUnharmed();
  });

  test("becomes Limpet's own page with the outcome, if Limpet has responded in the worker instead of the app", async () => {
    rig.upstream.script = answered('', ['limpet-verdict: not-executed'], '503 Service Unavailable');
    const { response } = await rig.ask(handshake());
    expect(response?.status).toBe(503);
    expect(valuesOf(response?.fields ?? [], 'limpet-outcome')).toEqual(['not-executed']);
    expect(response?.body).toContain('LIMPET_NOT_EXECUTED');
  });

  test('is visibly cut for the client if it is a refusal that breaks off', async () => {
    rig.upstream.script = (got, { socket }) => {
      socket.write(`${responseHead(got, ['Content-Length: 100000'], '403 Forbidden')}part`, 'latin1', () =>
        socket.destroy(),
      );
    };
    const client = rig.client();
    client.send(handshake());
    await client.closed();
    expect(client.responses).toMatchObject({ finals: [], rest: 'incomplete' });
  });

  test('is asked for once more if it is a short refusal that breaks off', async () => {
    let count = 0;
    rig.upstream.script = (got, connection) => {
      count += 1;
      if (count > 1) return connection.send(responseTo(got, 'whole', [], '403 Forbidden'));
      const { socket } = connection;
      socket.write(`${responseHead(got, ['Content-Length: 5'], '403 Forbidden')}wh`, 'latin1', () => socket.destroy());
    };
    expect((await rig.ask(handshake())).response).toMatchObject({ status: 403, body: 'whole' });
    expect(count).toBe(2);
  });
});

describe('a 101', () => {
  test.each([
    ['without a proof', ['Connection: Upgrade', 'Upgrade: websocket']],
    ['with another proof', ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Accept: AAAA']],
    ['with two proofs', [...agreeing, `Sec-WebSocket-Accept: ${proof}`]],
    ['to another protocol', ['Connection: Upgrade', 'Upgrade: foo', `Sec-WebSocket-Accept: ${proof}`]],
    ['to h2c', ['Connection: Upgrade', 'Upgrade: h2c', `Sec-WebSocket-Accept: ${proof}`]],
    ['to two protocols', [...agreeing, 'Upgrade: foo']],
    ['without Upgrade', ['Connection: Upgrade', `Sec-WebSocket-Accept: ${proof}`]],
    ['without Connection', ['Upgrade: websocket', `Sec-WebSocket-Accept: ${proof}`]],
    ['for another request', [...agreeing, 'limpet-request: 00000000000000000000000000000000']],
    ['with a framing that can be read in two ways', [...agreeing, 'Content-Length: 4', 'Transfer-Encoding: chunked']],
  ])('causes a 502 at once, and opens no tunnel in either direction: %s', async (_, lines) => {
    rig.upstream.script = agree('EVIL', lines);
    const client = await rig.ask(`${handshake()}smuggled`);
    await client.closed();
    expect(client.responses.finals.map(({ status }) => status)).toEqual([502]);
    expect(client.text).not.toMatch(/EVIL|101/);
    expect((await expectClosedBehind('/ws')).rest).toBe('');
    await expectVictimUnharmed();
  });

  test('may follow a 103, which is relayed, as are 16 interim responses at most', async () => {
    rig.upstream.script = (got, connection) => {
      connection.send(`HTTP/1.1 103 Early Hints\r\nLink: </a>\r\nlimpet-view: 1.1\r\n\r\n`.repeat(20));
      agree()(got, connection);
    };
    const client = rig.client();
    client.send(handshake());
    await until(() => client.text.endsWith(opened));
    expect(client.text).toBe(`${'HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n'.repeat(16)}${opened}`);
  });

  test('is relayed with all its fields, except framing and those for one connection', async () => {
    const lines = ['Content-Length: 4', 'Keep-Alive: timeout=5', 'X-Of-It: 1', 'Proxy-Authenticate: x'];
    rig.upstream.script = agree('data', ['Connection: Upgrade, X-Of-It', ...agreeing.slice(1), ...lines, 'X-Kept: 1']);
    const client = rig.client();
    client.send(handshake());
    await until(() => client.text.endsWith('data'));
    expect(client.text).toBe(`${opened.slice(0, -2)}X-Kept: 1\r\n\r\ndata`);
  });

  test("is a part of the tunnel's bytes if the worker sends it a second time", async () => {
    const second = 'HTTP/1.1 101 Switching Protocols\r\nUpgrade: h2c\r\nlimpet-request: x\r\n\r\n';
    rig.upstream.script = agree(second);
    const client = rig.client();
    client.send(handshake());
    await until(() => client.text.length >= opened.length + second.length);
    expect(client.text).toBe(opened + second);
  });

  test('is followed by the first frames, whether they come with it or byte by byte', async () => {
    for (const isWhole of [true, false]) {
      rig.upstream.script = (got, connection) => {
        connection.isTunnel = true;
        const text = `${switching(got)}\x81\x05first\x81\x06second`;
        void sendSlowly(connection, isWhole ? [text] : [...text]);
      };
      const client = rig.client();
      client.send(handshake());
      await until(() => client.text.endsWith('second'));
      expect(client.text).toBe(`${opened}\x81\x05first\x81\x06second`);
    }
  });

  test('lets the bytes that the client has sent ahead, which are bounded, reach the worker only after it', async () => {
    const pattern = Array.from({ length: 5_000 }, (_, at) => `${at};`).join('');
    const early = pattern.repeat(700);
    let agreeNow = (): void => {};
    rig.upstream.script = (got, connection) => {
      agreeNow = () => agree('hello')(got, connection);
      connection.isTunnel = true;
    };
    const before = rig.upstream.connections.length;
    const client = rig.client();
    const poured = pour(client, handshake() + early);
    await until(() => rig.upstream.connections.length > before);
    await standstill(rig, poured);
    const worker = tunnelsOf(rig).at(-1);
    expect(worker?.rest).toBe('');
    // What the balancer does not read stays with the client, but for the kernel's buffers.
    expect(poured.taken).toBeLessThan(early.length);
    agreeNow();
    await until(() => client.text === `${opened}hello`);
    await until(() => (worker?.rest.length ?? 0) >= early.length);
    expect(worker?.rest === early).toBe(true);
    rig.upstream.forget();
  });

  test('is not waited for if the client resets, and the next upgrade is served', async () => {
    const client = rig.client();
    await holdUpgrade(client);
    client.socket.resetAndDestroy();
    await expectClosedBehind('/ws');
    rig.upstream.script = agree();
    const next = rig.client();
    next.send(handshake());
    await until(() => next.text === opened);
  });

  test('opens the tunnel to a client that has ended its half, and the worker gets that end after all bytes', async () => {
    const client = rig.client();
    client.socket.allowHalfOpen = true;
    const respond = await holdUpgrade(client, 'early');
    client.socket.end('last');
    respond();
    await until(() => client.text === opened);
    const worker = tunnelsOf(rig).at(-1);
    await until(() => worker?.socket.readableEnded === true);
    expect(worker?.bytes).toMatch(/\r\n\r\nearlylast$/);
  });

  test('is tried once more if the worker breaks off within it, and the client sees nothing of that', async () => {
    let count = 0;
    rig.upstream.script = (got, connection) => {
      count += 1;
      if (count > 1) return agree('second try')(got, connection);
      connection.socket.end(switching(got).slice(0, 40), 'latin1');
    };
    const client = rig.client();
    client.send(`${handshake()}early`);
    await until(() => client.text.endsWith('second try'));
    expect(client.text).toBe(`${opened}second try`);
    await until(() => tunnelsOf(rig).at(-1)?.rest === 'early');
    expect(count).toBe(2);
  });
});

/** Answers with this body. */
function answered(body: string, lines: readonly string[] = [], status = '200 OK'): Script {
  return (got, connection) => connection.send(responseTo(got, body, lines, status));
}

function headOnly(lines: readonly string[], status: string, rest = ''): Script {
  return (got, connection) => connection.send(responseHead(got, lines, status) + rest);
}

/** The last connection that asked for this target is closed, and nothing was asked on it before or afterwards. */
async function expectClosedBehind(target: string): Promise<UpstreamConnection> {
  const connection = rig.upstream.connections.findLast(({ bytes }) => bytes.includes(`GET ${target} `));
  if (connection === undefined) throw new Error(`nobody has asked for ${target}`);
  await until(() => connection.isClosed);
  expect(readRequests(connection.bytes).requests.map((got) => got.target)).toEqual([target]);
  return connection;
}

/** Sends an upgrade that the worker leaves unanswered until the result is called. */
async function holdUpgrade(client: RawClient, early = ''): Promise<() => void> {
  let respond: (() => void) | null = null;
  rig.upstream.script = (got, connection) => {
    expect(idOf(got)).not.toBe('');
    connection.isTunnel = true;
    respond = () => connection.send(switching(got));
  };
  client.send(handshake() + early);
  await until(() => respond !== null);
  return () => respond?.();
}

async function sendSlowly(connection: UpstreamConnection, pieces: readonly string[]): Promise<void> {
  for (const piece of pieces) {
    connection.send(piece);
    await new Promise((resolve) => setImmediate(resolve));
  }
}
