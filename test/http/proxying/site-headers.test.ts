import { once } from 'node:events';
import { connect } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { answering, request } from '../rig/duties.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { Rig } from '../rig/rig.ts';

const welcome = {
  siteHeaders: { 'Strict-Transport-Security': 'max-age=60', 'X-Frame-Options': 'DENY', 'X-Powered-By': '' },
  serverNames: ['www.shop.example', 'shop.example', 'a'],
  redirectFrom: ['www.shop.example', 'old.example'],
  healthPath: '/healthz',
};

let secure: Rig;
let plain: Rig;
beforeAll(async () => {
  [secure, plain] = await Promise.all([startHttp2Rig({ welcome }), Rig.start({ welcome })]);
  for (const rig of [secure, plain]) answering(rig, ['X-Powered-By: Express', 'X-Frame-Options: SAMEORIGIN']);
});
afterAll(async () => {
  expect([secure.failures, plain.failures]).toEqual([[], []]);
  await Promise.all([secure.close(), plain.close()]);
});

async function askSecurely(text: string): Promise<string> {
  const socket = connect({ port: secure.port, host: '127.0.0.1', rejectUnauthorized: false });
  socket.write(text);
  const [bytes] = await once(socket, 'data');
  socket.destroy();
  return String(bytes);
}

const forHost = (host: string, target: string, method = 'GET'): string =>
  request(target, [], method).replace('Host: a', `Host: ${host}`);

describe('--response-header', () => {
  test.each([
    ["the app's page", request('/'), 200],
    ["the app's page in the careful lane", request('/', [], 'GET', '', '1.0'), 200],
    ['the health check', request('/healthz'), 200],
    ['a redirect', forHost('old.example', '/'), 308],
    ['the error page of a routed request', request('/.limpet/keys'), 404],
    ['the error page of an unknown expectation', request('/', ['Expect: more']), 417],
    ['the error page of a malformed request', request('/', ['a b: c']), 400],
    ['the error page of a large head', request('/', [`X-Large: ${'a'.repeat(17_000)}`]), 431],
    ['the error page of a WebSocket', request('/', ['Connection: Upgrade', 'Upgrade: websocket']), 400],
  ])('reaches %s, and HSTS does so only over HTTPS', async (_what, text, status) => {
    const heads = [await askSecurely(text), (await plain.ask(text)).text].map((one) => one.split('\r\n\r\n')[0] ?? '');
    expect(heads.map((head) => Number(head.slice(9, 12)))).toEqual([status, status]);
    expect(
      heads.map((head) => head.match(/^(?:strict-transport-security|x-frame-options|x-powered-by):.*/gim)),
    ).toEqual([['Strict-Transport-Security: max-age=60', 'X-Frame-Options: DENY'], ['X-Frame-Options: DENY']]);
  });

  test.each(['/', '/.limpet/keys', '/healthz'])('reaches %s over HTTP/2', async (path) => {
    const session = connectHttp2(secure.port);
    const { fields } = await ask(session, { ':path': path });
    session.destroy();
    expect(fields).toMatchObject({ 'strict-transport-security': 'max-age=60', 'x-frame-options': 'DENY' });
    expect(fields).not.toHaveProperty('x-powered-by');
  });
});

describe('--redirect-from', () => {
  test.each([
    ['www.shop.example', '/cart?a=%20b', 'shop.example/cart?a=%20b'],
    ['OLD.example.:8443', '/', 'shop.example:8443/'],
    ['old.example', '//other.example/', 'shop.example//other.example/'],
  ])('sends %s%s to the first name that is not redirected', async (host, target, place) => {
    const received = secure.upstream.requests.length;
    for (const method of ['GET', 'POST']) {
      const lines = (await askSecurely(forHost(host, target, method))).split('\r\n');
      expect(lines).toEqual(expect.arrayContaining([`Location: https://${place}`, 'Cache-Control: max-age=3600']));
      expect(lines[0]).toContain(' 308 ');
    }
    expect(secure.upstream.requests).toHaveLength(received);
    expect((await plain.ask(forHost(host, target))).text).toContain(`Location: http://${place}\r\n`);
  });

  test('redirects over HTTP/2, and serves the main name', async () => {
    const session = connectHttp2(secure.port);
    const moved = await ask(session, { ':authority': 'www.shop.example', ':path': '/a?b' });
    const main = await ask(session, { ':authority': 'shop.example', ':path': '/a?b' });
    session.destroy();
    expect([moved.status, moved.fields.location, main.status]).toEqual([308, 'https://shop.example/a?b', 200]);
  });
});
