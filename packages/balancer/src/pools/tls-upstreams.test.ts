import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import type { ServerOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import type { PoolPlan } from '@limpet/config';
import { afterEach, expect, test } from 'vitest';
import { get, raw } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf, type TestUpstream } from '../../testing/test-upstream.ts';

const rig = new PoolRig();
afterEach(() => rig.close());

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));
const pair = (name: string): ServerOptions => ({
  cert: readFileSync(fixture(`${name}.cert.pem`)),
  key: readFileSync(fixture(`${name}.key.pem`)),
});

test("forwards HTTP/2 requests as HTTP/1.1 with the client's protocol, and returns the app's cookie first", async () => {
  const n1 = await rig.run('n1', (_, response) => response.setHeader('Set-Cookie', 'own=1').end('n1'));
  const stickiness = [{ kind: 'insert', cookie: 'pin', lifeMs: null, isSliding: false, sameSite: 'lax' }] as const;
  const tls = [{ cert: fixture('localhost.cert.pem'), key: fixture('localhost.key.pem') }];
  const [port] = await rig.serve([poolOf([n1], { stickiness })], { welcome: { tls, http2: true } });
  const client = connect(`https://localhost:${port}`, { ca: readFileSync(fixture('localhost.cert.pem')) });
  const stream = client.request({ ':path': '/shop', ':method': 'POST' });
  stream.end('order');
  const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders];
  expect(await text(stream)).toBe('n1');
  client.close();
  expect(headers['set-cookie']).toEqual(['own=1', expect.stringMatching(/^__Host-pin=.*; Secure/)]);
  expect(n1.received).toMatchObject([{ method: 'POST', url: '/shop', body: 'order' }]);
  expect(n1.received[0]?.headers).toMatchObject({ 'x-forwarded-proto': 'https', host: `localhost:${port}` });
});

/** A pool of one https upstream under the name that its certificate is for. */
const securePool = (program: TestUpstream, fields: Partial<PoolPlan> = {}): PoolPlan => {
  const plan = poolOf([program], fields);
  const url = `https://localhost:${program.port}`;
  return { ...plan, upstreams: plan.upstreams.map((upstream) => ({ ...upstream, url })) };
};
const caFile = fixture('localhost.cert.pem');

test("verifies an https upstream by the pool's certificates, and sends it nothing without them", async () => {
  const n1 = await rig.run('n1', null, pair('localhost'));
  const [port] = await rig.serve([securePool(n1, { caFile })]);
  expect(await raw(port, get('/'))).toMatchObject({ status: 200, body: 'n1' });
  const [strict] = await rig.serve([securePool(n1)], { welcome: { deadlineMs: 300 } });
  expect((await raw(strict, get('/'))).body).toContain('"outcome":"not-executed"');
  expect(n1.received).toHaveLength(1);
  const [lax] = await rig.serve([securePool(n1, { isVerified: false })]);
  expect((await raw(lax, get('/'))).status).toBe(200);
});

test("refuses an upstream's certificate for another name, whatever Host the client sends", async () => {
  const n1 = await rig.run('n1', null, pair('one'));
  const pool = securePool(n1, { caFile: fixture('one.cert.pem') });
  const [port] = await rig.serve([pool], { welcome: { deadlineMs: 300 } });
  const asked = get('/').replace('a.example', 'one.example');
  expect((await raw(port, asked)).status).toBe(503);
  expect(n1.received).toHaveLength(0);
});

test("uses one TLS connection, opened for the URL's name, for clients of several hosts", async () => {
  const names = new Set<unknown>();
  const respond = (request: { readonly socket: unknown }, response: { end(text: string): unknown }): void => {
    names.add((request.socket as TLSSocket & { readonly servername: string }).servername);
    response.end('n1');
  };
  const n1 = await rig.run('n1', respond, pair('localhost'));
  let connections = 0;
  n1.server.on('secureConnection', () => {
    connections += 1;
  });
  const [port] = await rig.serve([securePool(n1, { caFile })]);
  for (const host of ['a.example', 'b.example', 'c.example', 'a.example'])
    expect((await raw(port, get('/').replace('a.example', host))).status).toBe(200);
  expect(n1.received.map(({ headers }) => headers.host)).toEqual(['a.example', 'b.example', 'c.example', 'a.example']);
  expect([...names]).toEqual(['localhost']);
  expect(connections).toBe(1);
});
