import { existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { type SpawnedClusterOptions, startCluster, temporaryFolder } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { waitUntil } from '../support/wait-until.ts';

const server = `require('node:http').createServer((req, res) => {
  if (req.url === '/leak') globalThis.leak = Array.from({ length: 5e5 }, (_, id) => ({ id, name: 'user' + id, tags: [id] }));
  if (req.url === '/snapshot') require('node:v8').writeHeapSnapshot('own.json');
  if (req.url === '/flood') for (let at = 0; at < 80_000; at += 1) console.log('x'.repeat(1_000));
  console.log('served ' + req.url);
  res.end(String(process.pid));
}).listen(process.env.PORT, '127.0.0.1');`;

function start(options: SpawnedClusterOptions = {}, app = server) {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'server.cjs'), server);
  writeFileSync(join(folder, 'app.cjs'), app);
  return startCluster({ folder, app: 'app.cjs', nodes: 1, ...options });
}

test('reopens the log files at SIGUSR2, which ends no balancer either', async () => {
  const cluster = await start({ flags: ['--access-log', 'json'] });
  const before = await cluster.status();
  const files = ['access.log', 'n1.log'].map((name) => join(cluster.runDir, 'logs', name));
  await fetchOnce(cluster.url);
  await waitUntil(() => files.every((file) => existsSync(file)));
  for (const file of files) renameSync(file, `${file}.1`);
  cluster.supervisor.kill('SIGUSR2');
  process.kill(before.balancers[0]?.pid ?? Number.NaN, 'SIGUSR2');
  await waitUntil(async () => {
    await fetchOnce(`${cluster.url}/later`);
    return files.every((file) => existsSync(file) && readFileSync(file, 'utf8').includes('/later'));
  });
  expect((await cluster.status()).balancers[0]?.pid).toBe(before.balancers[0]?.pid);
});

test.each(['SIGQUIT', 'SIGABRT', 'SIGALRM', 'SIGPROF', 'SIGPWR'] as const)(
  'names %s, and stops in order',
  async (signal) => {
    const cluster = await start();
    cluster.supervisor.kill(signal);
    expect(await cluster.ended()).toBe(0);
    expect(cluster.output()).toContain(`the supervisor got ${signal}`);
    expect(cluster.pids()).toEqual([]);
  },
);

test('passes on every line of a burst that is larger than an output file', async () => {
  const cluster = await start();
  await fetchOnce(`${cluster.url}/flood`);
  await waitUntil(() => cluster.events.some(({ msg }) => msg === 'served /flood'));
  expect(existsSync(join(cluster.runDir, 'logs/n1.log.1'))).toBe(true);
  expect(cluster.events.filter(({ msg }) => String(msg).startsWith('xxx')).length).toBe(80_000);
});

test('lets a worker finish a heap snapshot, whether a signal or the app has asked for it', async () => {
  useRealTimes();
  const cluster = await start({ flags: ['--hang-timeout', '2s', '--node-args=--heapsnapshot-signal=SIGUSR2'] });
  const pid = (await fetchOnce(cluster.url)).body;
  const said = (change: string) => cluster.events.filter((line) => line.event === 'health' && line.change === change);
  await fetchOnce(`${cluster.url}/leak`);
  for (const [at, ask] of [
    () => process.kill(Number(pid), 'SIGUSR2'),
    () => fetchOnce(`${cluster.url}/snapshot`, { timeoutMs: 120_000 }),
  ].entries()) {
    await fetchOnce(cluster.url);
    const asked = ask();
    await waitUntil(
      () =>
        said('spared').length > at &&
        said('cleared').at(-1) === cluster.events.findLast(({ event }) => event === 'health'),
      { timeout: 120_000 },
    );
    await asked;
  }
  expect(said('spared').map(({ guard }) => guard)).toEqual(['snapshot', 'snapshot']);
  expect((await fetchOnce(cluster.url)).body).toBe(pid);
  const written = readdirSync(cluster.folder).filter((name) => /heapsnapshot$|^own/.test(name));
  expect(written.map((name) => statSync(join(cluster.folder, name)).size > 0)).toEqual([true, true]);
});

const detach =
  "require('node:child_process').spawn(process.execPath, ['server.cjs'], { detached: true, stdio: 'ignore' }).unref();";

test.each([
  ['detaches its server and exits', detach, 'has started a daemon'],
  [
    'has a child do so',
    `require('node:child_process').execFileSync(process.execPath, ['-e', ${JSON.stringify(detach)}]);`,
    'has started a daemon',
  ],
  ['detaches its server and stays', `${detach} setInterval(() => {}, 1_000);`, 'it is a launcher'],
])('refuses a start script that %s, and leaves no process', async (_, script, reason) => {
  const cluster = await start({ waitReady: false }, script);
  expect(await cluster.ended()).toBe(1);
  expect(cluster.output()).toContain(reason);
  expect(cluster.output()).toContain("limpet start --as-is 'node ");
  await waitUntil(() => cluster.pids().length === 0);
});
