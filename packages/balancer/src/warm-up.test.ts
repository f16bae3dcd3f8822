import { closeSync, existsSync, mkdirSync, openSync, readdirSync, readFileSync, watch } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Agent, request } from 'undici';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { spawnBalancer } from '../testing/balancer-process.ts';
import { get, raw, TestCluster, until } from '../testing/harness.ts';
import { NodeRetry } from './proxy/node-retry.ts';
import { warmUp } from './warm-up.ts';

let cluster: TestCluster;
afterEach(async () => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  await cluster.close();
});

test('the warm-up retries requests that the stand-in has read, and requests that it has not', async () => {
  cluster = new TestCluster();
  const decide = vi.spyOn(NodeRetry.prototype, 'decide');
  // Its users are random, so one warm-up may miss a kind.
  for (let run = 0; run < 10; run += 1) expect(new Set(await warmUp(cluster.welcome))).toEqual(new Set([200]));
  expect(decide.mock.calls.map(([{ kind }]) => kind)).toEqual(expect.arrayContaining(['broken', 'unsent']));
});

test.each([
  { proxyProtocol: true, trustProxy: ['127.0.0.1'] },
  { serverNames: ['a.example', 'localhost'], redirectFrom: ['localhost'], redirect: { to: 443 } },
  { tls: [{ cert: '/missing.pem', key: '/missing.pem' }] },
  { asIs: true, compress: true },
])('the warm-up works in a cluster with %j', async (welcome) => {
  cluster = new TestCluster({ welcome });
  expect(new Set(await warmUp(cluster.welcome))).toEqual(new Set([200]));
});

/** Starts a balancer that logs everything, with `temporary` as its folder for temporary files. */
async function startLogged(temporary: string) {
  const [accessLogFile, log] = [join(cluster.folder, 'access.log'), join(cluster.folder, 'balancer.log')];
  Object.assign(cluster.welcome, { accessLog: 'json', accessLogFile, logLevel: 'debug' });
  await cluster.prepare();
  vi.stubEnv('TMPDIR', temporary);
  const fd = openSync(log, 'a');
  onTestFinished(() => closeSync(fd));
  const read = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');
  return { ...(await spawnBalancer(cluster, [], fd)), log: () => read(log), accessLog: () => read(accessLogFile) };
}

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../test/fixtures/tls/one.${name}.pem`, import.meta.url));

test.each([
  ['http', {}],
  ['https', { tls: [{ cert: fixture('cert'), key: fixture('key') }], http2: true }],
])(
  'with %s, no request of the warm-up reaches the app, a log or a metric, and no file is left',
  async (scheme, welcome) => {
    cluster = new TestCluster({ welcome });
    const temporary = join(cluster.folder, 'tmp');
    mkdirSync(temporary);
    let hasBegun = false;
    const watcher = watch(temporary, () => {
      hasBegun = true;
    });
    onTestFinished(() => watcher.close());
    const { port, child, log, accessLog } = await startLogged(temporary);
    await until(() => hasBegun && readdirSync(temporary).length === 0);
    const dispatcher = new Agent({ allowH2: false, connect: { rejectUnauthorized: false } });
    const { body } = await request(`${scheme}://127.0.0.1:${port}/real`, { dispatcher });
    expect(await body.text()).toBe('ok');
    await dispatcher.close();
    const reports = () => cluster.told.flatMap((message) => (message.kind === 'traffic' ? [message.nodes] : []));
    const countedCodes = () => Object.values(reports().at(-1) ?? {}).flatMap(({ codes }) => codes);
    await until(() => countedCodes().length > 0);
    cluster.tell({ kind: 'stop', graceMs: 1_000 });
    await until(() => child.exitCode !== null);

    expect([...cluster.workers.values()].flatMap(({ received }) => received.map(({ url }) => url))).toEqual(['/real']);
    expect(accessLog().trim().split('\n')).toEqual([expect.stringContaining('/real')]);
    expect(log()).toBe('');
    expect(countedCodes()).toEqual([[200, 1, 0]]);
    expect(cluster.told.filter(({ kind }) => kind === 'reset')).toEqual([]);
  },
);

test('a balancer serves although its warm-up has failed', async () => {
  cluster = new TestCluster();
  const { port, log } = await startLogged(join(cluster.folder, 'missing'));
  await until(() => log().includes('the warm-up has failed'));
  expect((await raw(port, get('/'))).body).toBe('ok');
});
