import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';
import { dayMs, tlsFixture, writeCertificate } from '../../support/monitoring/dated-certificate.ts';
import { Inbox, ledgerOf } from '../../support/monitoring/inbox.ts';
import { operate } from '../../support/operate.ts';
import { killSupervisor, startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/cases/faulty.cjs', import.meta.url));
const minutesMs = 240_000;

const touch = ({ folder }: Pick<SpawnedCluster, 'folder'>, name: string): void => writeFileSync(join(folder, name), '');
const remove = ({ folder }: SpawnedCluster, name: string): void => rmSync(join(folder, name));
const statusOf = async (cluster: SpawnedCluster) => JSON.parse(await operate(cluster, 'status', '--json'));
const problemsOf = async (cluster: SpawnedCluster): Promise<readonly string[]> =>
  (await operate(cluster, 'status')).match(/(?<=^problem: ).*/gm) ?? [];

/** Mounts a file system of 4 MB that only the cluster sees. The cluster is not root there, and so needs no other user. */
const onSmallDisk =
  (path: string, script = 'exec "$@"') =>
  (command: readonly string[]) => [
    ...['unshare', '--map-user=1000', '--map-group=1000', '--keep-caps', '-m'],
    ...['sh', '-c', `mount -t tmpfs -o size=4m,mode=700 none "$0" && ${script}`, path, ...command],
  ];

const fill = (path: string): void => expect(() => writeFileSync(path, Buffer.alloc(8 * 1024 ** 2))).toThrow('ENOSPC');

test(
  'each death, a failed run, a node that does not start and a rollback arrive once, also with a new supervisor',
  async () => {
    const inbox = new Inbox();
    const jobs = [
      '--job',
      'queue: exec sleep 1000',
      '--job',
      'nightly: @yearly if [ -e slow ]; then sleep 1000; fi; [ ! -e fails ]',
    ];
    const options = { app, nodes: 2, balancers: 2, flags: [...inbox.flags, ...jobs] };
    const first = await startCluster(options);

    touch(first, 'slow');
    for (const words of [
      'restart nightly',
      'kill nightly',
      'kill queue',
      'restart queue',
      'pause n1',
      'resume n1',
      'kill n2 --signal ABRT',
      'drain n1',
      'undrain n1',
    ])
      await operate(first, ...words.split(' '));
    await first.settled();
    expect(await problemsOf(first)).toEqual(['The job nightly was aborted']);
    expect(ledgerOf(first).topics).toEqual([]);
    remove(first, 'slow');

    await fetch(`${first.url}/crash-with-a-secret`, { method: 'POST' });
    expect(await inbox.receive('worker-died')).toContain('has died (exit 1)');
    await first.settled();
    const status = await statusOf(first);
    process.kill(status.balancers[0].pid, 'SIGKILL');
    expect(await inbox.receive('balancer-died')).toContain('limpet logs b1');
    process.kill(status.jobs.find(({ id }: { id: string }) => id === 'queue').pid, 'SIGKILL');
    expect(await inbox.receive('job-died')).toContain('the job queue has died (SIGKILL)');

    const broken = join(first.folder, 'broken.cjs');
    writeFileSync(broken, "throw new Error('secret of the app');");
    expect((await runLimpet(['deploy', broken, '--cwd', first.folder], { folder: first.folder })).stderr).toContain(
      'was rolled back',
    );
    expect(await inbox.receive('rolled-back')).toContain('the deploy of v2 was rolled back');
    await first.settled();

    touch(first, 'fails');
    await runLimpet(['restart', 'nightly'], { folder: first.folder });
    expect(await inbox.receive('job-failed')).toContain('a run of the job nightly has failed (exit 1)');
    touch(first, 'no-start-n1');
    expect((await runLimpet(['restart'], { folder: first.folder })).code).toBe(1);
    expect(await inbox.receive('node-down')).toContain('the app does not start on n1.\nThe other nodes serve');
    expect(await problemsOf(first)).toEqual(['1 of 2 nodes down', 'The job nightly has failed']);

    await killSupervisor(first);
    const cluster = await startAgain(first, { ...options, waitReady: false });
    await waitUntil(async () => (await problemsOf(cluster)).includes('1 of 2 nodes down'), { every: 500 });
    const begun = ['worker-died', 'balancer-died', 'job-died', 'rolled-back', 'job-failed', 'node-down'];
    expect(await inbox.events(cluster)).toEqual(begun);
    remove(cluster, 'no-start-n1');
    await operate(cluster, 'restart', 'n1');
    await inbox.receive('node-down-resolved');
    remove(cluster, 'fails');
    await operate(cluster, 'restart', 'nightly');
    await inbox.receive('job-failed-resolved');
    expect(await problemsOf(cluster)).toEqual([]);
    expect(await inbox.events(cluster)).toEqual([...begun, 'node-down-resolved', 'job-failed-resolved']);
    expect(readFileSync(inbox.file, 'utf8')).not.toContain('secret');
  },
  minutesMs,
);

test('a new supervisor tells of the processes that have died while there was none', async () => {
  const inbox = new Inbox();
  const options = { app, nodes: 2, balancers: 2, flags: [...inbox.flags, '--job', 'exec sleep 1000'] };
  const first = await startCluster(options);
  const { nodes, balancers, jobs } = await statusOf(first);
  await killSupervisor(first);
  for (const [{ pid }] of [nodes, balancers, jobs]) process.kill(pid, 'SIGKILL');
  const cluster = await startAgain(first, options);
  await inbox.receive('job-died');
  expect((await inbox.events(cluster)).toSorted()).toEqual(['balancer-died', 'job-died', 'worker-died']);
});

test('a slow command outlives a killed supervisor and a stop, and sends its message once', async () => {
  const inbox = new Inbox(`touch "$INBOX.began"; until [ -e "$INBOX.go" ]; do sleep 0.1; done; ${Inbox.command}`);
  const options = {
    app: 'exec node "$APP"',
    nodes: 'default' as const,
    flags: [...inbox.flags, '--as-is'],
    env: { APP: app },
  };
  const first = await startCluster(options);
  await first.kill('n1');
  await waitUntil(() => existsSync(`${inbox.file}.began`));
  await killSupervisor(first);
  const cluster = await startAgain(first, options);
  expect(await cluster.stop()).toBe(0);
  expect(inbox.messages).toEqual([]);
  writeFileSync(`${inbox.file}.go`, '');
  expect(await inbox.events(cluster)).toEqual(['worker-died']);
  await waitUntil(() => [...first.pids(), ...cluster.pids()].length === 0, { what: 'the end of the sender' });
});

test('a site of files hears once of its certificate, also across a restart, and of the renewal', async () => {
  const inbox = new Inbox();
  const folder = temporaryFolder();
  const file = join(folder, 'site.pem');
  mkdirSync(join(folder, 'public'));
  writeCertificate(file, 14 * dayMs);
  const flags = [...inbox.flags, '--static', 'public', '--tls-cert', file, '--tls-key', tlsFixture('one.key.pem')];
  const first = await startCluster({ app: null, folder, flags });
  expect(await inbox.receive('certificate-expiring')).toMatch(/a certificate expires on \d{4}-\d\d-\d\d\./);
  await first.stop();
  const cluster = await startAgain(first, { app: null, flags });
  await operate(cluster, 'notify', '--test');
  expect(await inbox.events(cluster)).toEqual(['certificate-expiring', 'test']);
  writeCertificate(file, 89 * dayMs);
  await inbox.receive('certificate-expiring-resolved');
});

test('a reload adds and removes the command, and a broken configuration or a taken port is told', async () => {
  const inbox = new Inbox();
  const folder = temporaryFolder();
  const configure = (values: object): void =>
    writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ envFile: inbox.envFile, ...values }));
  configure({});
  const options = { app, nodes: 1, folder };
  const cluster = await startCluster(options);
  expect(await runLimpet(['notify', '--test'], { folder })).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('pass --notify'),
  });
  for (const notify of [Inbox.command, undefined, Inbox.command]) {
    configure({ notify });
    await operate(cluster, 'reload');
    expect((await runLimpet(['notify', '--test'], { folder })).code).toBe(notify ? 0 : 2);
  }
  // A second start beside a running cluster is no outage.
  expect(await (await startCluster({ ...options, waitReady: false })).ended()).toBe(1);
  expect(await inbox.events(cluster)).toEqual(['test', 'test']);
  await cluster.stop();

  writeFileSync(join(folder, 'limpet.config.json'), '{ broken');
  expect(await (await startCluster({ ...options, waitReady: false })).ended()).toBe(2);
  await inbox.receive('start-failed');

  const other = new Inbox();
  await using server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const port = String((server.address() as AddressInfo).port);
  expect((await runLimpet(['start', app, '--port', port, ...other.flags], { folder: temporaryFolder() })).code).toBe(1);
  await other.receive('start-failed');
});

test('a full disk neither keeps a message back nor lifts the limit for the next starts', async () => {
  const inbox = new Inbox();
  const folder = temporaryFolder();
  const disk = join(folder, '.limpet');
  mkdirSync(disk, { mode: 0o700 });
  const outer = await startCluster({
    app,
    nodes: 2,
    folder,
    flags: inbox.flags,
    through: onSmallDisk(disk, '{ for start in 1 2 3 4; do "$@"; done; echo ended; sleep 1000; }'),
  });
  const runDir = `/proc/${outer.supervisor.pid}/root${disk}`;
  const { supervisor } = JSON.parse(JSON.stringify(await outer.status()));
  fill(join(runDir, 'filler'));
  await outer.kill('n1');
  await inbox.receive('worker-died');
  await outer.settled();
  await outer.kill('n2');
  await waitUntil(() => ledgerOf({ runDir }).topics[0]?.count === 1, { what: 'the count' });
  writeFileSync(join(folder, 'limpet.config.json'), '{ broken');
  process.kill(supervisor.pid, 'SIGKILL');
  await waitUntil(() => outer.output().includes('\nended\n'), { what: 'three more starts' });
  expect(await inbox.receive('start-failed')).toContain('Its earlier processes still serve visitors');
  expect(await inbox.events({ runDir })).toEqual(['worker-died', 'start-failed']);
});

describe.concurrent('what takes minutes', { timeout: minutesMs }, () => {
  test('failing requests and an overdue run are told, and so is their end', async () => {
    const inbox = new Inbox();
    const cluster = await startCluster({
      app,
      nodes: 1,
      flags: [...inbox.flags, '--job', 'report: * * * * * while [ -e errors ]; do sleep 1; done'],
    });
    touch(cluster, 'errors');
    const visitUntil = (event: string) =>
      waitUntil(() => fetch(cluster.url).then(() => inbox.messages.some((one) => one.event === event)), {
        every: 500,
        timeout: minutesMs,
        what: event,
      });
    await visitUntil('requests-failing');
    await visitUntil('job-overdue');
    remove(cluster, 'errors');
    await visitUntil('requests-failing-resolved');
    expect((await inbox.events(cluster)).toSorted()).toEqual([
      'job-overdue',
      'job-overdue-resolved',
      'requests-failing',
      'requests-failing-resolved',
    ]);
  });

  test('a start that hangs is told, and so is its end', async () => {
    const inbox = new Inbox();
    const folder = temporaryFolder();
    const slow = join(folder, 'slow.cjs');
    writeFileSync(
      slow,
      `const timer = setInterval(() => { if (require('fs').existsSync('go')) clearInterval(timer), require(${JSON.stringify(app)}); }, 500);`,
    );
    const cluster = await startCluster({ app: slow, nodes: 1, folder, flags: inbox.flags, waitReady: false });
    expect(await inbox.receive('start-failed', minutesMs)).toContain('has not started after two minutes');
    touch(cluster, 'go');
    await inbox.receive('start-failed-resolved');
    expect(await inbox.events(cluster)).toHaveLength(2);
  });

  test('a full session log is told, and so is its end', async () => {
    const inbox = new Inbox();
    const disk = temporaryFolder();
    const cluster = await startCluster({
      nodes: 1,
      flags: [...inbox.flags, '--session-log', disk],
      through: onSmallDisk(disk),
    });
    const filler = `/proc/${cluster.supervisor.pid}/root${disk}/filler`;
    const signIn = async () => (await new Client(cluster.url).post('/login', 'x'.repeat(20_000))).status;
    fill(filler);
    await waitUntil(async () => (await signIn()) === 503);
    expect(await inbox.receive('store-failing')).toContain('the session log refuses writes');
    rmSync(filler);
    await waitUntil(async () => (await signIn()) === 200, { every: 500 });
    await inbox.receive('store-failing-resolved', minutesMs);
    expect(await inbox.events(cluster)).toHaveLength(2);
  });

  test('a Redis that refuses writes is told', async () => {
    const inbox = new Inbox();
    const redis = await startRedis();
    try {
      const cluster = await startCluster({
        nodes: 1,
        flags: [...inbox.flags, '--store', `redis://127.0.0.1:${redis.port}`, '--deadline', '3s'],
      });
      await runCommand('redis-cli', ['-p', String(redis.port), 'config', 'set', 'maxmemory', '1']);
      expect((await new Client(cluster.url).post('/login', 'ann')).status).toBeGreaterThanOrEqual(500);
      expect(await inbox.receive('store-failing')).toContain('the session store');
    } finally {
      process.kill(redis.pid, 'SIGKILL');
    }
  });

  test('a command that hangs or fails gets four attempts, and the status shows that until it succeeds', async () => {
    const inbox = new Inbox(
      `${Inbox.command}; [ -e "$INBOX.works" ] && exit; mkdir "$INBOX.hung" && sleep 1000; exit 7`,
    );
    const cluster = await startCluster({ app, nodes: 1, flags: inbox.flags });
    await cluster.kill('n1');
    await waitUntil(() => inbox.messages.length === 4, { timeout: minutesMs, every: 500 });
    expect(await inbox.events(cluster)).toHaveLength(4);
    expect(await problemsOf(cluster)).toEqual([
      expect.stringMatching(/^The last notification has failed \(exit 7\) .* ago: run limpet notify --test$/),
    ]);
    expect(await runLimpet(['notify', '--test'], { folder: cluster.folder })).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/File exists\nthe command has failed \(exit 7\)/),
    });
    writeFileSync(`${inbox.file}.works`, '');
    await operate(cluster, 'notify', '--test');
    expect(await problemsOf(cluster)).toEqual([]);
  });
});
