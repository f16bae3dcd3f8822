import { once } from 'node:events';
import { connect } from 'node:tls';
import { afterEach, describe, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { respondWithTarget } from '../rig/recording-upstream.ts';
import { Rig, until } from '../rig/rig.ts';

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const post = (target: string, body: string): string =>
  request(target, [`Content-Length: ${body.length}`], 'POST', body);
const seen = (): readonly string[] => rig.upstream.requests.map(({ target, body }) => `${target} ${body}`);

describe.each(['auto', 'careful'] as const)('in the lane %s', (lane) => {
  const pipeline = post('/1', 'one') + request('/2') + post('/3', 'three');

  test.each(['destroy', 'resetAndDestroy'] as const)(
    'runs pipelined requests in order after the client has left with %s',
    async (leave) => {
      rig = await Rig.start({ welcome: { lane } });
      rig.upstream.script = () => {};
      const client = rig.client();
      client.send(`${pipeline}POST /half HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf`);
      await until(() => seen().length === 1);
      client.socket[leave]();
      await until(() => seen().length === 3);
      rig.upstream.script = respondWithTarget;
      await rig.ask(request('/next'));
      expect(seen()).toEqual(['/1 one', '/2 ', '/3 three', '/next ']);
    },
  );

  test('responds to all pipelined requests of a client that has half-closed, and then closes', async () => {
    rig = await Rig.start({ welcome: { lane } });
    const client = rig.client();
    client.socket.end(pipeline);
    await client.closed();
    expect(client.responses.finals.map(({ body }) => body)).toEqual(['POST /1', 'GET /2', 'POST /3']);
  });

  test('responds to a client that has half-closed its TLS connection', async () => {
    rig = await startHttp2Rig({ welcome: { lane } });
    const socket = connect({ port: rig.port, host: '127.0.0.1', rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    expect((await socket.end(post('/1', 'one')).toArray()).join('')).toMatch(/^HTTP\/1\.1 200 .*POST \/1$/s);
  });
});

test('sends a long body that had arrived whole when its client reset the connection', async () => {
  rig = await Rig.start();
  rig.upstream.onBytes = () => {};
  const client = rig.client();
  const whole = post('/long', 'x'.repeat(90_000));
  client.send(whole.slice(0, -10_000));
  await until(() => rig.upstream.bytes.length > 64 * 1024);
  // The balancer holds this part until the worker asks for it.
  client.send(whole.slice(-10_000));
  const [upload] = rig.upstream.connections;
  await rig.ask(request('/before'));
  client.socket.resetAndDestroy();
  await rig.ask(request('/after'));
  upload?.send(`HTTP/1.1 102 Processing\r\n\r\n`);
  await until(() => seen().length === 3 || upload?.isClosed === true);
  expect(rig.upstream.requests.map(({ body }) => body.length)).toEqual([0, 0, 90_000]);
});

describe('the streams of an HTTP/2 connection', () => {
  test('keep their order, whatever the size of their bodies', async () => {
    rig = await startHttp2Rig();
    const session = connectHttp2(rig.port);
    await ask(session, { ':path': '/' });
    const send = (method: string, path: string, body?: string) =>
      ask(session, { ':method': method, ':path': path }, body);
    await Promise.all([send('PUT', '/1', 'x'.repeat(40_000)), send('PUT', '/2', 'x'), send('DELETE', '/3')]);
    session.destroy();
    expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/', '/1', '/2', '/3']);
  });

  test('do not wait for a write whose body never begins', async () => {
    rig = await startHttp2Rig();
    const session = connectHttp2(rig.port);
    session.request({ ':method': 'POST', ':path': '/silent' }).on('error', () => {});
    const later = await Promise.all([
      ask(session, { ':path': '/read' }),
      ask(session, { ':method': 'DELETE', ':path': '/write' }),
    ]);
    session.destroy();
    expect(later.map(({ status }) => status)).toEqual([200, 200]);
  });
});
