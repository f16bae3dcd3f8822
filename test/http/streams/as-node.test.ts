import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientLimitsDefault } from '@limpet/config';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Http2Downstream } from '../../../packages/balancer/src/http2/http2-downstream.ts';
import { Attempt } from '../../../packages/balancer/src/proxy/attempt.ts';
import { ProxyRequest } from '../../../packages/balancer/src/proxy/request.ts';
import { request, responseHead } from '../rig/duties.ts';
import { ask, connectHttp2, responseOf, startHttp2Rig } from '../rig/http2-rig.ts';
import { respondWithTarget, responseTo } from '../rig/recording-upstream.ts';
import { Rig, type RigOptions, until } from '../rig/rig.ts';

let rig: Rig;
const warnings: string[] = [];
const log: RigOptions['log'] = {
  debug: () => {},
  error: () => {},
  warn: (...values: readonly unknown[]) => void warnings.push(String(values[1])),
};
afterEach(async () => {
  vi.restoreAllMocks();
  warnings.length = 0;
  await rig.close();
});

const respondWith = (lines: readonly string[], body: string): void => {
  rig.upstream.script = (got, connection) => connection.send(responseHead(got, lines) + body);
};

const respondWithTrailers = (lines = ['Trailer: X-Sum']): void =>
  respondWith(
    ['Transfer-Encoding: chunked', 'Connection: X-Hop', ...lines],
    '2\r\nok\r\n0\r\nX-Sum: 42\r\nX-Hop: 1\r\nLimpet-View: 1.1\r\nSet-Cookie: a=1\r\n\r\n',
  );

/** Waits until the balancer has told the supervisor of a refusal with this option, which `limpet status` then shows. */
async function expectNamed(option: string): Promise<void> {
  const isReported = (): boolean =>
    rig.cluster.told.some(
      (one) => one.kind === 'traffic' && one.refusals.some(({ reason }) => reason.includes(option)),
    );
  await until(isReported);
  expect(warnings.join()).toContain(option);
}

describe.each(['auto', 'careful'] as const)('a response in the lane %s', (lane) => {
  test('brings its trailers, without those that only a head may have', async () => {
    rig = await Rig.start({ welcome: { lane } });
    respondWithTrailers();
    const { text } = await rig.ask(request('/'));
    expect(text).toContain('\r\nTrailer: X-Sum\r\n');
    expect(text).toMatch(/\r\n\r\n2\r\nok\r\n0\r\nX-Sum: 42\r\n\r\n$/);
  });

  test('has no trailers for HTTP/1.0, and ends with a reset there if it is incomplete', async () => {
    rig = await Rig.start({ welcome: { lane } });
    respondWithTrailers();
    const { text } = await rig.ask(request('/', [], 'GET', '', '1.0'));
    expect([/trailer/i.test(text), text.endsWith('\r\n\r\nok')]).toEqual([false, true]);

    respondWith(['Transfer-Encoding: chunked'], '2\r\nok\r\n');
    const client = rig.client();
    client.send(request('/', [], 'GET', '', '1.0'));
    await until(() => client.text.endsWith('ok'));
    for (const { socket } of rig.upstream.open) socket.destroy();
    expect(await once(client.socket, 'error')).toMatchObject([{ code: 'ECONNRESET' }]);
  });

  test('arrives after a 100 that nobody asked for', async () => {
    rig = await Rig.startPool({ lane });
    rig.upstream.script = (got, connection) => connection.send(`HTTP/1.1 100 Continue\r\n\r\n${responseTo(got, 'ok')}`);
    for (const body of ['x', 'x'.repeat(200_000)]) {
      const { text } = await rig.ask(request('/', [`Content-Length: ${body.length}`], 'PUT', body));
      expect(text).toMatch(/^HTTP\/1.1 200 OK.*ok$/s);
    }
  });

  test.each([
    ['bare line feeds', ['HTTP/1.1 200 OK\n', 'Content-Type: text/event-stream\n', '\ndata: one\n\n']],
    ['the coding identity', ['HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\n\r\n', 'data: one\n\n']],
  ])('streams events after a hand-written head with %s', async (_, pieces) => {
    rig = await Rig.startPool({ lane });
    rig.upstream.script = async (_, connection) => {
      for (const piece of pieces) {
        connection.send(piece);
        await sleep(5);
      }
    };
    const client = rig.client();
    client.send(request('/'));
    await until(() => client.text.includes('\n\n') || client.text.includes(' 502 '));
    expect(client.text).toMatch(/^HTTP\/1.1 200 OK\r\n.*\r\n\r\ndata: one\n\n$/s);
  });

  test.each([
    ['before it is sent', () => vi.spyOn(ProxyRequest.prototype, 'forward')],
    ['at its head', () => vi.spyOn(Attempt.prototype, 'head')],
    ['at its body', () => vi.spyOn(Attempt.prototype, 'data')],
  ])('ends alone after an exception %s, which is logged and counted', async (_, spyOn) => {
    rig = await Rig.start({ welcome: { lane }, log });
    const bystander = await rig.ask(request('/'));
    spyOn().mockImplementationOnce(() => {
      throw new Error('a bug');
    });
    expect((await rig.ask(request('/'))).response).toBeUndefined();
    bystander.send(request('/next'));
    await until(() => bystander.text.endsWith('GET /next'));
    expect([rig.failures, warnings]).toMatchObject([[[{ err: { message: 'a bug' } }, expect.any(String)]], []]);
    const isCounted = (): boolean =>
      rig.cluster.told.some(
        (one) =>
          one.kind === 'traffic' &&
          one.nodes.some(({ exceptions }) => exceptions === 1) &&
          one.nodes.every(({ inFlight }) => inFlight === 0),
      );
    await until(isCounted);
  });
});

describe('a stream of HTTP/2', () => {
  test.each([
    ['the response announces them', ['Trailer: X-Sum'], {}],
    ['the client asks for them', [], { te: 'trailers' }],
  ])('gets trailers if %s', async (_, lines, fields) => {
    rig = await startHttp2Rig();
    respondWithTrailers(lines);
    const session = connectHttp2(rig.port);
    const stream = session.request(fields);
    const [[trailers], response] = await Promise.all([once(stream, 'trailers'), responseOf(stream)]);
    expect([Object.entries(trailers), response.body, response.isCut]).toEqual([[['x-sum', '42']], 'ok', false]);
    session.destroy();
  });

  test('ends alone after an exception in a listener', async () => {
    rig = await startHttp2Rig();
    vi.spyOn(Attempt.prototype, 'drained').mockImplementationOnce(() => {
      throw new Error('a bug');
    });
    const written = (['write', 'writeBorrowed'] as const).map((name) => vi.spyOn(Http2Downstream.prototype, name));
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, 'x'.repeat(1_000_000)));
    const session = connectHttp2(rig.port);
    expect([(await ask(session, {})).isCut, written.some(({ mock }) => mock.calls.length > 0)]).toEqual([true, true]);
    rig.upstream.script = respondWithTarget;
    expect([(await ask(session, {})).body, rig.failures.length]).toEqual(['GET /', 1]);
    session.destroy();
  });
});

test('accepts a query as long as Node does by default', async () => {
  rig = await Rig.start({ welcome: { clientLimits: clientLimitsDefault } });
  expect((await rig.ask(request(`/?${'q'.repeat(16_350)}`))).response?.status).toBe(200);
});

describe('the log and the status', () => {
  test('name --send-timeout when it cuts a stream', async () => {
    rig = await startHttp2Rig({ log, welcome: { clientLimits: { ...clientLimitsDefault, writeStallMs: 100 } } });
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, 'x'.repeat(1_000_000)));
    const session = connectHttp2(rig.port);
    session.request({}).on('error', () => {});
    await expectNamed('--send-timeout');
    session.destroy();
  });

  test('name the limits that cut a download, a streamed upload and a response head', async () => {
    const clientLimits = { ...clientLimitsDefault, writeStallMs: 100, bodyBytes: 100_000, answerHeadBytes: 1_024 };
    rig = await Rig.startPool({ clientLimits }, '127.0.0.1', log);
    rig.upstream.script = (got, connection) =>
      connection.send(
        got.target === '/head'
          ? responseTo(got, '', [`X: ${'x'.repeat(2_000)}`])
          : responseTo(got, 'x'.repeat(20_000_000)),
      );
    const paused = rig.client();
    paused.socket.pause();
    paused.send(request('/'));
    await rig.ask(request('/head'));
    await rig.ask(request('/', ['Transfer-Encoding: chunked'], 'POST', `30d40\r\n${'x'.repeat(200_000)}\r\n`));
    for (const option of ['--send-timeout', '--body-bytes', '--max-response-header-bytes']) await expectNamed(option);
  });
});

describe('gRPC', () => {
  test('is named in the log at a call, and gRPC-Web is not', async () => {
    rig = await startHttp2Rig({ log });
    const session = connectHttp2(rig.port);
    await ask(session, { ':method': 'POST', 'content-type': 'application/grpc-web+proto' }, 'x');
    expect(warnings).toEqual([]);
    await ask(session, { ':method': 'POST', 'content-type': 'application/grpc+proto' }, 'x');
    expect(warnings).toEqual([expect.stringContaining('gRPC is not served')]);
    session.destroy();
  });

  test('is named in the log when a client begins HTTP/2 without TLS', async () => {
    rig = await Rig.start({ log });
    await rig.ask('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    expect(warnings).toEqual([expect.stringContaining('gRPC is not served')]);
  });
});

describe('what servers take from a proxy on trust', () => {
  const lines = [
    'SCRIPT_NAME: /a',
    'path_info: /b',
    'Proxy: c',
    'ssl_client_cert: d',
    'X-Original-URL: /e',
    'X-Own: f',
  ];
  const passed = async (): Promise<readonly string[]> => {
    await rig.ask(request('/', lines));
    return lines.filter((line) => rig.upstream.bytes.includes(`\r\n${line}\r\n`));
  };

  test.each(['auto', 'careful'] as const)('does not reach a pool from a client in the lane %s', async (lane) => {
    rig = await Rig.startPool({ lane }, '127.0.0.1', log);
    expect([await passed(), warnings]).toEqual([['X-Own: f'], [expect.stringContaining('--trust-proxy')]]);
  });

  test.each([
    ['a pool from a trusted proxy', () => Rig.startPool({ trustProxy: ['loopback'] })],
    ['an app, as under Node alone', () => Rig.start()],
  ])('reaches %s', async (_, start) => {
    rig = await start();
    expect(await passed()).toEqual(lines);
  });
});
