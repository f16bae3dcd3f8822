import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type SecureVersion } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { TestCluster, until } from '../../testing/harness.ts';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/tls/${name}`, import.meta.url));
const pair = (name: string) => ({ cert: fixture(`${name}.cert.pem`), key: fixture(`${name}.key.pem`) });

let clusters: TestCluster[] = [];
let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-tickets-'));
});
afterEach(async () => {
  for (const cluster of clusters.splice(0)) await cluster.close();
  rmSync(folder, { recursive: true, force: true });
});

/** Starts a balancer with its own supervisor, which sends it this key. */
async function start(ticketKey: Uint8Array, tls = [pair('one'), pair('two')]): Promise<TestCluster & { port: number }> {
  const cluster = new TestCluster({ nodes: 1, welcome: { tls, ticketKey } });
  clusters = [...clusters, cluster];
  return Object.assign(cluster, { port: await cluster.start() });
}

interface Visit {
  readonly session: Buffer;
  readonly isReused: boolean;
}

interface Client {
  readonly version?: SecureVersion;
  readonly servername?: string;
  readonly ecdhCurve?: string;
}

/** The client's key share is for its first curve. The server lacks that one, and asks for a second hello. */
const secondHello = 'ffdhe6144:X25519';

/** One connection with one request, and the ticket that came with it. */
function visit(
  port: number,
  { version = 'TLSv1.3', servername = 'one.example', ecdhCurve = 'auto' }: Client,
  session?: Buffer,
): Promise<Visit> {
  return new Promise((resolve, reject) => {
    const versions = { minVersion: version, maxVersion: version };
    const old = session === undefined ? {} : { session };
    const socket = connect({
      port,
      host: '127.0.0.1',
      rejectUnauthorized: false,
      servername,
      ecdhCurve,
      ...versions,
      ...old,
    });
    let latest = session ?? Buffer.alloc(0);
    socket.on('session', (ticket) => {
      latest = ticket;
    });
    socket.once('error', reject);
    socket.resume();
    socket.once('close', () => resolve({ session: latest, isReused }));
    let isReused = false;
    socket.once('secureConnect', () => {
      isReused = socket.isSessionReused();
      socket.end('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
    });
  });
}

describe.each<Client>([
  { version: 'TLSv1.2', servername: 'one.example' },
  { version: 'TLSv1.3', servername: 'one.example' },
  { version: 'TLSv1.2', servername: 'two.example' },
  { version: 'TLSv1.3', servername: 'two.example' },
  { version: 'TLSv1.3', servername: 'elsewhere.example' },
  { version: 'TLSv1.3', servername: 'one.example', ecdhCurve: secondHello },
  { version: 'TLSv1.3', servername: 'two.example', ecdhCurve: secondHello },
])('tickets: $version, $servername, $ecdhCurve', (client) => {
  test('resumes a session at a balancer with the same key, and not at one with another key', async () => {
    const key = randomBytes(48);
    const [one, two, stranger] = [await start(key), await start(key), await start(randomBytes(48))];
    const { session, isReused } = await visit(one.port, client);
    expect(isReused).toBe(false);
    expect((await visit(one.port, client, session)).isReused).toBe(true);
    expect((await visit(two.port, client, session)).isReused).toBe(true);
    expect((await visit(stranger.port, client, session)).isReused).toBe(false);
  });

  test('needs a full handshake for older tickets after the key is replaced, and resumes new ones everywhere', async () => {
    const key = randomBytes(48);
    const [one, two] = [await start(key), await start(key)];
    const before = await visit(one.port, client);
    const fresh = randomBytes(48);
    for (const cluster of [one, two]) cluster.tell({ kind: 'ticket-key', key: fresh });
    let after = await visit(one.port, client, before.session);
    while (after.isReused) after = await visit(one.port, client, before.session);
    // The other balancer may get the new key a moment later.
    let again = await visit(two.port, client, after.session);
    while (!again.isReused) again = await visit(two.port, client, after.session);
    expect((await visit(two.port, client, before.session)).isReused).toBe(false);
  });
});

test.each(['one.example', 'two.example'])('agrees on HTTP/2 after a second hello for %s', async (servername) => {
  const cluster = new TestCluster({ nodes: 1, welcome: { tls: [pair('one'), pair('two')], http2: true } });
  clusters.push(cluster);
  const to = {
    port: await cluster.start(),
    host: '127.0.0.1',
    servername,
    ca: readFileSync(pair(servername.slice(0, 3)).cert),
  };
  const socket = connect({ ...to, ecdhCurve: secondHello, ALPNProtocols: ['h2', 'http/1.1'] });
  await once(socket, 'secureConnect');
  expect(socket.alpnProtocol).toBe('h2');
  socket.destroy();
});

test('resumes TLS sessions after the certificate is renewed', async () => {
  const files = { cert: join(folder, 'site.cert.pem'), key: join(folder, 'site.key.pem') };
  const use = (name: string) => {
    copyFileSync(fixture(`${name}.key.pem`), files.key);
    copyFileSync(fixture(`${name}.cert.pem`), files.cert);
  };
  use('one');
  const warnings: string[] = [];
  const log = { warn: (_: object, text?: string) => warnings.push(text ?? ''), error: () => {} };
  const cluster = new TestCluster({
    nodes: 1,
    log: log as never,
    welcome: { tls: [files], ticketKey: randomBytes(48) },
  });
  clusters = [...clusters, cluster];
  const port = await cluster.start();
  const { session } = await visit(port, {});
  use('renewed');
  await until(() => warnings.includes('new certificates are in use'));
  expect((await visit(port, {}, session)).isReused).toBe(true);
});

test.each([
  [null, false],
  ['HIGH:!aNULL', true],
])('with ciphers %s, accepts RSA key exchange: %s, and always ECDHE and TLS 1.3', async (tlsCiphers, hasRsa) => {
  const cluster = new TestCluster({ nodes: 1, welcome: { tls: [pair('rsa')], tlsCiphers } });
  clusters.push(cluster);
  const to = { port: await cluster.start(), host: '127.0.0.1', rejectUnauthorized: false };
  const accepts = (servername: string, ciphers: string) =>
    new Promise((resolve) => {
      const version = ciphers.startsWith('TLS_') ? 'TLSv1.3' : 'TLSv1.2';
      const socket = connect({ ...to, servername, ciphers, minVersion: version, maxVersion: version }, () => {
        socket.destroy();
        resolve(true);
      });
      socket.on('error', () => resolve(false));
    });
  for (const name of ['rsa.example', 'unknown.example']) {
    const offers = ['kRSA', 'kECDHE', 'TLS_AES_128_GCM_SHA256'];
    expect(await Promise.all(offers.map((ciphers) => accepts(name, ciphers)))).toEqual([hasRsa, true, true]);
  }
});
