import { once } from 'node:events';
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, createServer } from 'node:http';
import { connect as connectHttp2, type OutgoingHttpHeaders } from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import { describe, expect, onTestFinished, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { isRunning } from '../../support/processes.ts';
import { killSupervisor, startAgain } from '../../support/reattachment.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { follow, makeFolder, openSocket, statusOf } from './closed-site.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/${name}`, import.meta.url));
const forOwner = { 'cache-control': 'private, no-store' };

/** The statuses that new connections get, which may go to any balancer. */
async function statusesOf(url: string): Promise<readonly number[]> {
  const agent = new Agent();
  const responses = await Promise.all(Array.from({ length: 40 }, () => fetchOnce(url, { agent })));
  return [...new Set(responses.map(({ status }) => status))];
}

const balancerPidsOf = async (cluster: SpawnedCluster): Promise<readonly number[]> =>
  (await cluster.status()).balancers.flatMap(({ pid }) => pid ?? []);

describe('maintenance mode holds', () => {
  test.each(['fast', 'careful'])(
    'for requests that were pipelined behind a running one, with --lane %s',
    async (lane) => {
      const { folder, app, close } = makeFolder();
      const cluster = await startCluster({ app, folder, nodes: 1, flags: ['--lane', lane] });
      const socket = connect(Number(new URL(cluster.url).port), '127.0.0.1');
      const head = (line: string, more = ''): string => `${line} HTTP/1.1\r\nHost: localhost\r\n${more}\r\n`;
      const received = text(socket);
      socket.write(head('GET /held') + head('GET /') + head('GET /', 'Connection: close\r\n'));
      await waitUntil(async () => (await fetchOnce(new URL('/is-holding', cluster.url))).body === 'true');
      const cookie = await follow(await close());
      await fetchOnce(new URL('/release', cluster.url), { headers: { cookie } });
      expect((await received).match(/(?<=HTTP\/1.1 )\d+/g)).toEqual(['200', '503', '503']);

      const upload = connect(Number(new URL(cluster.url).port), '127.0.0.1');
      upload.write(head('POST /', 'Content-Length: 9999999\r\nExpect: 100-continue\r\n'));
      expect(String((await once(upload, 'data'))[0])).toMatch(/^HTTP\/1.1 503 /);
      upload.destroy();
    },
  );

  test('for a site of files over HTTP/2, while challenges and redirects work', async () => {
    const { folder, close } = makeFolder();
    const [cert, key] = [fixture('tls/localhost.cert.pem'), join(folder, 'key.pem')];
    writeFileSync(key, readFileSync(fixture('tls/localhost.key.pem')), { mode: 0o600 });
    const cluster = await startCluster({
      app: null,
      folder,
      flags: [
        ...[
          '--static',
          'public',
          '--compress',
          '--http2',
          '--tls-cert',
          cert,
          '--tls-key',
          key,
          '--redirect-port',
          '0',
        ],
        ...['--acme-webroot', 'acme', '--response-header', 'Cache-Control: public, max-age=60'],
        ...['--server-names', 'www.localhost,localhost', '--redirect-from', 'www.localhost'],
      ],
    });
    const origin = `https://localhost:${new URL(cluster.url).port}`;
    const session = connectHttp2(origin, { ca: readFileSync(cert) });
    onTestFinished(() => session.destroy());
    const get = async (path: string, sent: OutgoingHttpHeaders = {}) => {
      const stream = session.request({ ':path': path, ...sent });
      const [headers] = await once(stream, 'response');
      return { ...headers, status: headers[':status'], body: await buffer(stream) };
    };
    const { etag } = await get('/style.css');

    const link = await close();
    expect(link.startsWith(`${origin}/`), link).toBe(true);
    const [setCookie] = (await get(`${link.slice(origin.length)}&to=//other.example`))['set-cookie'];
    expect(setCookie).toMatch(/; HttpOnly; SameSite=Lax; Secure$/);
    const cookie = setCookie.split(';')[0];
    for (const [status, sent] of [
      [200, {}],
      [304, { 'if-none-match': etag }],
      [206, { range: 'bytes=0-9' }],
    ] as const) {
      expect(await get('/style.css', sent)).toMatchObject({ status: 503, 'cache-control': 'no-store' });
      expect(await get('/style.css', { ...sent, cookie })).toMatchObject({ status, ...forOwner });
    }
    for (let repeat = 0; repeat < 3; repeat += 1) {
      const compressed = await get('/style.css', { cookie, 'accept-encoding': 'gzip' });
      expect(compressed).toMatchObject(forOwner);
      expect(gunzipSync(compressed.body)).toEqual(readFileSync(join(folder, 'public/style.css')));
    }
    expect(await get('/missing', { cookie })).toMatchObject({ status: 404, ...forOwner });
    expect(await get('/', { ':authority': 'www.localhost' })).toMatchObject({
      status: 308,
      location: 'https://localhost/',
    });

    const { redirectUrl } = JSON.parse(readFileSync(join(cluster.runDir, 'cluster.json'), 'utf8'));
    const plain = (path: string) => fetchOnce(new URL(path, redirectUrl), { headers: { host: 'localhost' } });
    expect([(await plain('/.well-known/acme-challenge/token')).body, (await plain('/')).status]).toEqual([
      'proof',
      308,
    ]);
  });

  test('for a pool', async () => {
    const { folder, close } = makeFolder();
    const upstream = createServer((request, response) => response.end(`cookies: ${request.headers.cookie}`));
    onTestFinished(() => void upstream.close());
    await once(upstream.listen(0, '127.0.0.1'), 'listening');
    const { url } = await startCluster({
      folder,
      upstreams: [`a=http://127.0.0.1:${(upstream.address() as AddressInfo).port}`],
    });
    const cookie = await follow(await close());
    expect(await statusOf(url)).toBe(503);
    expect(await fetchOnce(url, { headers: { cookie } })).toMatchObject({
      body: 'cookies: undefined',
      headers: forOwner,
    });
  });

  test('with --as-is', async () => {
    const { folder, close } = makeFolder();
    const { url } = await startCluster({
      folder,
      app: `${process.execPath} app.mjs`,
      nodes: 'default',
      flags: ['--as-is'],
    });
    const cookie = await follow(await close());
    expect([await statusOf(url), await openSocket(url)]).toEqual([503, expect.stringContaining('503')]);
    expect(await fetchOnce(url, { headers: { cookie } })).toMatchObject({
      body: 'cookies: undefined',
      headers: forOwner,
    });
    expect(await openSocket(url, cookie)).toBe('cookies: undefined');
  });

  test('at all balancers once the command returns, and through their deaths, that of the supervisor, and a stop', async () => {
    const { folder, app, limpet, close } = makeFolder();
    const options = { app, folder, nodes: 1, balancers: 2 };
    const cluster = await startCluster(options);
    const pids = await balancerPidsOf(cluster);
    const [paused = Number.NaN] = pids;
    process.kill(paused, 'SIGSTOP');
    const closing = close();
    await waitUntil(async () => 'maintenance' in (await cluster.status()));
    const hasReturned = await Promise.race([closing.then(() => true), spanOf(1_000).then(() => false)]);
    expect(hasReturned && isRunning(paused)).toBe(false);
    if (isRunning(paused)) process.kill(paused, 'SIGCONT');
    const cookie = await follow(await closing);
    expect(await statusesOf(cluster.url)).toEqual([503]);

    for (const pid of await balancerPidsOf(cluster)) process.kill(pid, 'SIGKILL');
    await waitUntil(() => !pids.some(isRunning));
    expect(await statusesOf(cluster.url)).toEqual([503]);
    await cluster.settled();
    await waitUntil(async () => (await cluster.status()).balancers.every(({ health }) => health === 'alive'));
    await killSupervisor(cluster);
    expect([await statusesOf(cluster.url), await statusOf(cluster.url, cookie)]).toEqual([[503], 200]);

    // The command waits for the next supervisor.
    const opening = limpet('maintenance', 'off');
    const next = await startAgain(cluster, options);
    expect((await opening).stdout).toContain('visitors see the site');
    expect(await statusesOf(next.url)).toEqual([200]);

    await next.stop();
    const path = await close();
    const last = await startAgain(cluster, options);
    expect([await statusesOf(last.url), await statusOf(last.url, cookie)]).toEqual([[503], 503]);
    expect(await statusOf(last.url, await follow(new URL(path, last.url).href))).toBe(200);
  });

  test('through a deploy, whose test sees the site, and which the refused visitors do not roll back', async () => {
    const { folder, app, limpet, close } = makeFolder();
    const { url } = await startCluster({ app, folder, nodes: 2 });
    await close();
    let isDeploying = true;
    const deploy = limpet('deploy', app, '--over', '3s', '--errors', '1', '--test', 'curl -fsS $BASE_URL/').finally(
      () => {
        isDeploying = false;
      },
    );
    while (isDeploying) expect(await spanOf(20).then(() => statusOf(url))).toBe(503);
    expect(await deploy).toMatchObject({ code: 0, stdout: expect.stringContaining('cookies: undefined') });
  });
});

describe('the record of maintenance mode', () => {
  test('keeps the site closed if it is damaged or deleted with its folder, until a command says otherwise', async () => {
    const { folder, app, record, limpet, close } = makeFolder();
    mkdirSync(join(folder, '.limpet'));
    writeFileSync(record, '{"secret":"');
    const cluster = await startCluster({ app, folder, nodes: 1 });
    expect([await statusOf(cluster.url), await statusOf(cluster.url, 'limpet-maintenance=')]).toEqual([503, 503]);
    expect((await limpet('status')).stdout).toMatch(/^MAINTENANCE: .*cannot be read.*maintenance on.*maintenance off/);
    const link = await close();
    expect(await statusOf(cluster.url, await follow(link))).toBe(200);

    const deleteRunDir = async (times: number): Promise<void> => {
      rmSync(cluster.runDir, { recursive: true, maxRetries: 5 });
      await waitUntil(() => cluster.output().split('has been recreated').length > times);
    };
    await deleteRunDir(1);
    expect(await close()).toBe(link);
    await limpet('maintenance', 'off');
    await deleteRunDir(2);
    expect(() => readFileSync(record)).toThrow('ENOENT');
    expect(await close()).not.toBe(link);
  });

  test('opens as it was first stored, and after an editor has saved it', async () => {
    const { folder, record, close } = makeFolder();
    cpSync(fixture('stored-maintenance'), join(folder, '.limpet'), { recursive: true });
    chmodSync(join(folder, '.limpet'), 0o700);
    const stored = readFileSync(record, 'utf8');
    const path = `/.limpet/to/site?key=${JSON.parse(stored).secret}`;
    const { url } = await startCluster({ app: null, folder, flags: ['--static', 'public'] });
    expect([await statusOf(url), await statusOf(url, await follow(new URL(path, url).href))]).toEqual([503, 200]);
    writeFileSync(record, `\uFEFF${stored.replace('\n', '\r\n')}`);
    expect(await close()).toBe(new URL(path, url).href);
  });

  test('is not made where no cluster has run, or for another word than on', async () => {
    const { limpet } = makeFolder();
    expect(await limpet('maintenance', 'on')).toMatchObject({ code: 1, stderr: expect.stringContaining('no cluster') });
    expect(await limpet('maintenance', 'yes')).toMatchObject({ code: 2, stderr: expect.stringContaining('on or off') });
  });
});
