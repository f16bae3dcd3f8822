import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, readdirSync, readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { Agent, request as httpsRequest } from 'node:https';
import { connect as connectPlain } from 'node:net';
import { join } from 'node:path';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { fetchOnce } from '../../support/client.ts';
import {
  endClusters,
  type SpawnedCluster,
  startCluster,
  startClusterForFile,
  temporaryFolder,
} from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { startedWith } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/tls/${name}`, import.meta.url));

let cluster: SpawnedCluster;
let certificate: string;
let port: number;
beforeAll(async () => {
  const folder = temporaryFolder();
  certificate = join(folder, 'site.cert.pem');
  use('one');
  const pairs = [
    ['--tls-cert', certificate, '--tls-key', join(folder, 'site.key.pem')],
    ['--tls-cert', fixture('two.cert.pem'), '--tls-key', fixture('two.key.pem')],
  ];
  cluster = await startClusterForFile({
    nodes: 3,
    balancers: 2,
    folder,
    flags: [...pairs.flat(), '--http2', '--host-cookie'],
  });
  port = Number(new URL(cluster.url).port);
});
afterAll(endClusters);

/** Puts a certificate and its key in the place of the site's. */
function use(name: string): void {
  copyFileSync(fixture(`${name}.key.pem`), certificate.replace('cert', 'key'));
  copyFileSync(fixture(`${name}.cert.pem`), certificate);
}

/** A handshake; nothing is verified but what the test looks at. */
function shake(options: ConnectionOptions = {}): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...options }, () => resolve(socket));
    socket.once('error', reject);
  });
}

async function nameFor(servername: string | undefined): Promise<string> {
  const socket = await shake(servername === undefined ? {} : { servername });
  const { subject } = socket.getPeerCertificate();
  socket.destroy();
  return String(subject.CN);
}

const agent = new Agent({ rejectUnauthorized: false, keepAlive: true, maxSockets: 1 });
afterAll(() => agent.destroy());

/** One request over TLS. */
function ask(method: string, path: string, cookie?: string): Promise<{ status: number; cookie: string; body: string }> {
  return new Promise((resolve, reject) => {
    const headers = cookie === undefined ? {} : { cookie };
    const outgoing = httpsRequest(new URL(path, cluster.url), { method, agent, headers }, (incoming) => {
      let body = '';
      incoming.setEncoding('utf8').on('data', (text: string) => {
        body += text;
      });
      incoming.once('end', () =>
        resolve({ status: incoming.statusCode ?? 0, cookie: incoming.headers['set-cookie']?.[0] ?? '', body }),
      );
    });
    outgoing.once('error', reject);
    outgoing.end();
  });
}

test('shows an https address, and makes the session cookie Secure and, on request, for this host only', async () => {
  expect(cluster.url).toMatch(/^https:/);
  const made = await ask('POST', '/api/counter');
  expect(made.status).toBe(200);
  expect(made.cookie).toMatch(/^__Host-JSESSIONID=[\w-]{40}; Path=\/; HttpOnly; Secure; SameSite=Lax$/);
});

test.each([
  ['one.example', 'one.example'],
  ['www.one.example', 'one.example'],
  ['two.example', 'two.example'],
  ['www.two.example', 'two.example'],
  ['elsewhere.example', 'one.example'],
  [undefined, 'one.example'],
])('gives a client that asks for %s the certificate of %s', async (asked, given) => {
  expect(await nameFor(asked)).toBe(given);
});

test('speaks TLS 1.2 and 1.3, but not 1.1', async () => {
  for (const version of ['TLSv1.2', 'TLSv1.3'] as const) {
    const socket = await shake({ minVersion: version, maxVersion: version });
    expect(socket.getProtocol()).toBe(version);
    socket.destroy();
  }
  await expect(shake({ minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' })).rejects.toThrow();
});

test('closes garbage and a broken handshake, and serves the other clients', async () => {
  const before = (await cluster.status()).balancers[0]?.pid;
  for (const bytes of ['\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03', '\x00'.repeat(64)]) {
    const socket = connectPlain(port, '127.0.0.1');
    socket.on('error', () => {});
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.end(bytes, 'latin1');
    socket.resume();
    await closed;
  }
  expect((await ask('GET', '/')).status).toBe(200);
  expect((await cluster.status()).balancers[0]?.pid).toBe(before);
});

test('keeps the user’s connection when the session’s node is killed', async () => {
  const [cookie = ''] = (await ask('POST', '/api/counter')).cookie.split(';');
  const { node } = JSON.parse((await ask('POST', '/api/counter', cookie)).body) as { node: string };
  await cluster.kill(node);
  const { status, body } = await ask('GET', '/api/counter', cookie);
  expect([status, JSON.parse(body).count]).toEqual([200, 2]);
  await cluster.settled();
});

test('keeps a session at its node over HTTP/1.1 and HTTP/2, and through a kill', async () => {
  const session = connectHttp2(cluster.url, { rejectUnauthorized: false });
  const askHttp2 = (method: string, cookie = ''): Promise<{ status: number; cookie: string; body: string }> =>
    new Promise((resolve, reject) => {
      const stream = session.request({ ':method': method, ':path': '/api/counter', cookie }, { endStream: true });
      let head = { status: 0, cookie: '' };
      let body = '';
      stream.on('response', (fields) => {
        head = { status: fields[':status'] ?? 0, cookie: fields['set-cookie']?.[0] ?? '' };
      });
      stream.setEncoding('utf8').on('data', (text: string) => {
        body += text;
      });
      stream.once('end', () => resolve({ ...head, body }));
      stream.once('error', reject);
    });
  const made = await askHttp2('POST');
  const [cookie = ''] = made.cookie.split(';');
  expect(made.cookie).toMatch(/; Secure(;|$)/);
  const { node } = JSON.parse(made.body) as { node: string };
  for (let round = 0; round < 5; round += 1) {
    expect(JSON.parse((await askHttp2('GET', cookie)).body)).toMatchObject({ node, count: 1 });
    expect(JSON.parse((await ask('GET', '/api/counter', cookie)).body)).toMatchObject({ node, count: 1 });
  }
  await cluster.kill(node);
  const after = await askHttp2('GET', cookie);
  expect([after.status, JSON.parse(after.body).count]).toEqual([200, 1]);
  session.close();
  await cluster.settled();
});

test('refuses to start with HTTP/2 but without TLS, and says why', async () => {
  const { code, stderr } = await runLimpet(['start', 'app.mjs', '--http2', '--port', '0', '--admin-port', '0']);
  expect([code, stderr]).toEqual([2, expect.stringContaining('http2 needs TLS')]);
});

test('ignores an upgrade to h2c, and serves the request', async () => {
  const socket = await shake();
  socket.write(
    'GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade, close, http2-settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n\r\n',
  );
  const text = await new Promise<string>((resolve) =>
    socket.once('data', (bytes) => resolve(bytes.toString('latin1'))),
  );
  expect(text).toMatch(/^HTTP\/1\.1 200 /);
  socket.destroy();
});

test('resumes a ticket of one balancer at the other, also after both were killed', async () => {
  const visit = (session?: Buffer): Promise<{ isReused: boolean; session: Buffer }> =>
    new Promise((resolve, reject) => {
      const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...(session && { session }) });
      let latest = session ?? Buffer.alloc(0);
      socket.on('session', (ticket) => {
        latest = ticket;
      });
      socket.once('error', reject);
      let isReused = false;
      socket.once('secureConnect', () => {
        isReused = socket.isSessionReused();
        socket.end('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
      });
      socket.resume();
      socket.once('close', () => resolve({ isReused, session: latest }));
    });
  const { isReused, session } = await visit();
  expect(isReused).toBe(false);
  // Whoever is free accepts: with keys of their own every other one of these would fail.
  for (const _ of Array(20)) expect((await visit(session)).isReused).toBe(true);
  // One that is alive has read its certificates: files that are replaced later are replaced under it.
  const pidsOf = async () =>
    (await cluster.status()).balancers.flatMap(({ pid, health }) => (health === 'alive' && pid !== null ? [pid] : []));
  const before = await pidsOf();
  expect(before).toHaveLength(2);
  for (const pid of before) process.kill(pid, 'SIGKILL');
  const areNew = async () => {
    const now = await pidsOf();
    return now.length === 2 && now.every((pid) => !before.includes(pid));
  };
  await waitUntil(areNew, { what: 'two new balancers' });
  for (const _ of Array(20)) expect((await visit(session)).isReused).toBe(true);
});

test('keeps the key of the tickets out of arguments, environment, logs and the run directory', async () => {
  // A ticket begins with the name of its key, which is the first third of the secret (RFC 5077 §4, as OpenSSL has it).
  const keyName = async (): Promise<Buffer> => {
    const socket = await shake({ maxVersion: 'TLSv1.2' });
    const ticket = socket.getTLSTicket();
    socket.destroy();
    return ticket?.subarray(0, 16) ?? Buffer.alloc(0);
  };
  const name = await keyName();
  expect(name).toHaveLength(16);
  for (const _ of Array(5)) expect(await keyName()).toEqual(name);
  const spellings = [
    name.toString('latin1'),
    name.toString('hex'),
    // As far as what follows in the key does not decide the last letter.
    name.toString('base64').slice(0, 21),
    name.toString('base64url').slice(0, 21),
    name.join(','),
  ];
  const places = new Map([['output', cluster.output()]]);
  const pids = cluster.pids();
  // The supervisor, three workers, two balancers.
  expect(pids.length).toBeGreaterThanOrEqual(6);
  for (const pid of pids) places.set(`process ${pid}`, startedWith(pid));
  for (const entry of readdirSync(cluster.runDir, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    if (entry.isFile()) places.set(file, readFileSync(file, 'latin1'));
  }
  expect([...places.keys()].filter((place) => place.endsWith('.log')).length).toBeGreaterThanOrEqual(5);
  const tells = [...places].filter(([, text]) =>
    spellings.some((one) => text.toLowerCase().includes(one.toLowerCase())),
  );
  expect(tells.map(([place]) => place)).toEqual([]);
});

test('carries the messages of a WebSocket both ways', async () => {
  const socket = new WebSocket(`wss://127.0.0.1:${port}/echo`, { rejectUnauthorized: false });
  await once(socket, 'open');
  // The second message spans several TLS records.
  for (const sent of [Buffer.from('hello'), randomBytes(100_000)]) {
    socket.send(sent);
    const [echoed] = await once(socket, 'message');
    expect(sent.equals(echoed)).toBe(true);
  }
  socket.close(1000);
  expect((await once(socket, 'close'))[0]).toBe(1000);
});

test('gives new connections a replaced certificate, keeps open ones, and ignores a broken file', async () => {
  const open = await shake({ servername: 'one.example' });
  const serial = open.getPeerCertificate().serialNumber;
  const serialNow = async (): Promise<string> => {
    const socket = await shake({ servername: 'one.example' });
    const { serialNumber } = socket.getPeerCertificate();
    socket.destroy();
    return serialNumber;
  };
  // Each balancer looks by its own clock, and whichever is free takes the next connection.
  const whenBothTell = async (text: string, change: () => void): Promise<void> => {
    const before = cluster.events.length;
    change();
    const tellers = () =>
      cluster.events.slice(before).flatMap(({ node, msg }) => (`${msg}`.includes(text) ? [node] : []));
    await waitUntil(() => new Set(tellers()).size === 2, { what: `both balancers telling: ${text}` });
  };
  await whenBothTell('new certificates are in use', () => use('renewed'));
  const renewed = await serialNow();
  expect(renewed).not.toBe(serial);
  open.write('GET / HTTP/1.1\r\nHost: one.example\r\nConnection: close\r\n\r\n');
  const text = await new Promise<string>((resolve) => open.once('data', (bytes) => resolve(bytes.toString('latin1'))));
  expect(text).toMatch(/^HTTP\/1\.1 200 /);
  open.destroy();

  const key = certificate.replace('cert', 'key');
  await whenBothTell('new certificates are refused', () => copyFileSync(fixture('two.key.pem'), key));
  for (const _ of Array(10)) expect(await serialNow()).toBe(renewed);
  await whenBothTell('new certificates are in use', () => use('one'));
  for (const _ of Array(10)) expect(await serialNow()).toBe(serial);
});

test('refuses to start with an unusable certificate or key, and names the file', async () => {
  const start = async (...flags: readonly string[]) => {
    const { code, stderr } = await runLimpet(['start', 'app.mjs', '--port', '0', '--admin-port', '0', ...flags]);
    return `${code} ${stderr}`;
  };
  const cert = fixture('one.cert.pem');
  expect(await start('--tls-cert', cert)).toMatch(/^\d .*--tls-cert names 1 and --tls-key 0 files/s);
  const refused = await startCluster({
    waitReady: false,
    flags: ['--tls-cert', cert, '--tls-key', fixture('two.key.pem')],
  });
  expect(await refused.ended()).toBe(1);
  expect(refused.output()).toMatch(/two\.key\.pem cannot be used: it is not a PEM key for the certificate/);
  const missing = await startCluster({ waitReady: false, flags: ['--tls-cert', `${cert}.old`, '--tls-key', cert] });
  expect(await missing.ended()).toBe(1);
  expect(missing.output()).toMatch(/one\.cert\.pem\.old cannot be used: it does not exist/);
});

test('serves the admin port without TLS', async () => {
  expect((await fetchOnce(new URL('/api/status', cluster.adminUrl))).status).toBe(200);
});
