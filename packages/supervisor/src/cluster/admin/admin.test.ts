import { once } from 'node:events';
import { statSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { isOwnHost } from './admin.ts';
import { AdminPort, status } from './admin-port.test-suite.ts';

const port = new AdminPort();
beforeAll(() => port.open());
afterAll(() => port.close());

const json = { 'content-type': 'application/json' };
const codeOf = async (...call: Parameters<AdminPort['ask']>): Promise<string> => {
  const { code, body } = await port.ask(...call);
  return `${code} ${JSON.parse(body).code}`;
};

describe('the admin port', () => {
  test('returns the status as JSON that must not be cached', async () => {
    const { code, headers, body } = await port.ask('/api/status?x=1');
    expect([code, JSON.parse(body)]).toEqual([200, status]);
    expect(headers['cache-control']).toBe('no-store');
    expect(headers['access-control-allow-origin']).toBeUndefined();
  });

  test('is ready when a node and a balancer serve, and otherwise says what is missing', async () => {
    expect((await port.ask('/livez')).code).toBe(200);
    expect((await port.ask('/readyz')).code).toBe(200);
    port.status = { ...status, ring: [] };
    const { code, body } = await port.ask('/readyz');
    port.status = { ...status, balancers: [] };
    expect([code, JSON.parse(body).message]).toEqual([503, 'requests cannot be served: no node serves yet']);
    expect(await codeOf('/readyz')).toBe('503 LIMPET_NOT_READY');
    port.status = status;
  });

  test('is ready for a site of files when a balancer serves', async () => {
    onTestFinished(() => void Object.assign(port, { status }));
    port.status = { ...status, appFile: null, ring: [], nodes: [], pools: [] };
    expect((await port.ask('/readyz')).code).toBe(200);
    port.status = { ...port.status, balancers: [] };
    expect((await port.ask('/readyz')).body).toContain('no balancer serves');
  });

  test('runs an action as the same query as the command, with the same refusals', async () => {
    const headers = { ...port.authorization, ...json };
    const done = await port.ask('/api/nodes/n1/drain', { method: 'POST', headers });
    expect([done.code, JSON.parse(done.body)]).toEqual([202, status]);
    await port.ask('/api/nodes/n1/kill', { method: 'POST', headers, body: '{"signal":"SIGTERM","node":"n3"}' });
    await port.ask('/api/scale', { method: 'POST', headers, body: '{"nodes":6}' });
    expect(port.desiredState.splice(0)).toEqual([
      ['drain', { node: 'n1' }],
      ['kill', { node: 'n1', signal: 'SIGTERM' }],
      ['scale', { nodes: 6 }],
    ]);
    const unknown = await port.ask('/api/nodes/n9/kill', { method: 'POST', headers });
    expect([unknown.code, JSON.parse(unknown.body).message]).toEqual([404, 'there is no node "n9": the nodes are n1']);
  });
});

describe('the access control of the admin port', () => {
  test('refuses a missing, wrong or partial token with 401, and logs no token', async () => {
    port.desiredState.splice(0);
    const half = port.token.slice(0, 20);
    const guesses = [
      {},
      { authorization: 'Bearer wrong' },
      { authorization: `Bearer ${half}` },
      { authorization: half },
    ];
    for (const headers of guesses) {
      expect(await codeOf('/api/nodes/n1/kill', { method: 'POST', headers })).toBe('401 LIMPET_ADMIN_TOKEN');
    }
    expect(port.desiredState).toEqual([]);
    expect(port.warnings).toEqual(['the admin port has refused 1 wrong token, the last from 127.0.0.1']);
    expect(statSync(port.run.adminToken).mode & 0o777).toBe(0o600);
  });

  test('shows whole session ids only with the token', async () => {
    expect(await codeOf('/api/sessions?ids=true')).toBe('401 LIMPET_ADMIN_TOKEN');
    const without = await port.ask('/api/sessions/ecbe225e');
    const withToken = await port.ask('/api/sessions/ecbe225e', { headers: port.authorization });
    expect([without.body.includes('whole id'), withToken.body.includes('whole id')]).toEqual([false, true]);
  });

  test.each(['/api/sessions', '/api/sessions/ecbe225e'])(
    'shows the names of attributes only with the token: %s',
    async (path) => {
      const without = await port.ask(path);
      const withToken = await port.ask(path, { headers: port.authorization });
      expect([without.code, without.body.includes('isAdmin'), withToken.body.includes('isAdmin')]).toEqual([
        200,
        false,
        true,
      ]);
    },
  );

  test('refuses a change by GET with 405', async () => {
    port.desiredState.splice(0);
    const { code, headers } = await port.ask('/api/nodes/n1/kill', { headers: port.authorization });
    expect([code, headers.allow, port.desiredState]).toEqual([405, 'POST', []]);
    expect(await codeOf('/api/status', { method: 'DELETE' })).toBe('405 LIMPET_METHOD');
  });

  test('refuses a foreign host name with 403 (DNS rebinding)', async () => {
    expect(await codeOf('/api/status', { headers: { host: 'evil.example' } })).toBe('403 LIMPET_ADMIN_HOST');
    expect(await codeOf('/livez', { headers: { host: 'evil.example:9090' } })).toBe('403 LIMPET_ADMIN_HOST');
    expect((await port.ask('/api/status', { headers: { host: 'localhost:9090' } })).code).toBe(200);
  });

  test('refuses requests from other sites with 403, even with the token', async () => {
    port.desiredState.splice(0);
    const host = new URL(port.url).host;
    const foreign = [
      { origin: 'https://evil.example' },
      { origin: 'null' },
      // Another program on the same machine.
      { origin: 'http://127.0.0.1:8080' },
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site' },
    ];
    for (const signs of foreign) {
      const headers = { ...port.authorization, host, ...signs } as Record<string, string>;
      expect(await codeOf('/api/nodes/n1/kill', { method: 'POST', headers })).toBe('403 LIMPET_ADMIN_ORIGIN');
      expect(await codeOf('/api/events', { headers })).toBe('403 LIMPET_ADMIN_ORIGIN');
    }
    expect(port.desiredState).toEqual([]);
    const own = { ...port.authorization, host, origin: `http://${host}`, 'sec-fetch-site': 'same-origin' };
    expect((await port.ask('/api/nodes/n1/drain', { method: 'POST', headers: own })).code).toBe(202);
  });

  test('accepts only a small body that is declared as JSON', async () => {
    const send = (type: string, body: string) =>
      codeOf('/api/scale', { method: 'POST', headers: { ...port.authorization, 'content-type': type }, body });
    expect(await send('text/plain', '{"nodes":6}')).toBe('415 LIMPET_ADMIN_BODY');
    expect(await send('application/x-www-form-urlencoded', 'nodes=6')).toBe('415 LIMPET_ADMIN_BODY');
    expect(await send('application/json', '{"nodes":')).toBe('400 LIMPET_BAD_REQUEST');
    expect(await send('application/json', `"${'x'.repeat(5_000)}"`)).toBe('413 LIMPET_BODY_TOO_LARGE');
  });

  test('answers 404 or 400 to paths that lead elsewhere', async () => {
    expect(await codeOf('/etc/passwd')).toBe('404 LIMPET_ADMIN_PATH');
    expect(await codeOf('/../../etc/passwd')).toBe('404 LIMPET_ADMIN_PATH');
    expect(await codeOf('//evil.example/api/status')).toBe('404 LIMPET_ADMIN_PATH');
    expect(await codeOf('http://evil.example/api/status')).toBe('400 LIMPET_BAD_REQUEST');
  });

  test('accepts only addresses, loopback names and the configured name as Host', () => {
    const own = ['127.0.0.1', '127.0.0.1:9090', '[::1]:9090', 'localhost', 'LOCALHOST:1', 'a.localhost:1', 'box:9090'];
    const foreign = [undefined, '', 'evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', '[x]:1', 'a:b'];
    expect(own.map((host) => isOwnHost(host, 'box'))).toEqual(own.map(() => true));
    expect(foreign.map((host) => isOwnHost(host, 'box'))).toEqual(foreign.map(() => false));
  });

  // This test is last, because the port needs a moment to notice that its connections have closed.
  test('closes connections above its limit at once', async () => {
    const { hostname, port: number } = new URL(port.url);
    const open = (length: number): Socket[] =>
      Array.from({ length }, () => connect(Number(number), hostname).on('error', () => {}));
    const sockets: Socket[] = [];
    // One after the other, because the backlog of macOS has only 128 places.
    while (sockets.length < 200) {
      sockets.push(...open(1));
      await once(sockets.at(-1) ?? expect.unreachable(), 'connect');
    }
    sockets.push(...open(30));
    const isClosed = (socket: Socket) => new Promise<true>((resolve) => socket.once('close', () => resolve(true)));
    const closed = sockets.slice(200).map(isClosed);
    expect(await Promise.all(closed)).toHaveLength(30);
    for (const socket of sockets) socket.destroy();
    await Promise.all(sockets.filter(({ closed: isOver }) => !isOver).map(isClosed));
  });
});
