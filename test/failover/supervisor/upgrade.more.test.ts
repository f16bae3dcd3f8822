import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { askCluster, type Status } from '@limpet/supervisor';
import { expect, onTestFinished, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import {
  counterApp,
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startCluster,
  temporaryFolder,
} from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { isRunning } from '../../support/processes.ts';
import { checkAll, killSupervisor, startAgain } from '../../support/reattachment.ts';
import { statusEveryMs, waitUntil } from '../../support/wait-until.ts';

/* The supervisor's half of `limpet upgrade`. These tests start the next supervisor in place of systemd; test/external/service has the whole command. */

const nothingFailed = { failedReads: 0, failedWrites: 0, lost: 0, doubled: 0, refused: 0, notes: [] };
const statusOf = ({ runDir }: SpawnedCluster): Promise<Status> => askCluster(runDir, 'status', null);
const pidsIn = ({ nodes, balancers }: Status): readonly number[] =>
  [...nodes, ...balancers].map(({ pid }) => Number(pid));

async function beginUpgrade(former: SpawnedCluster, options: SpawnedClusterOptions): Promise<SpawnedCluster> {
  await killSupervisor(former);
  const next = await startAgain(former, { ...options, waitReady: false });
  await waitUntil(() => next.url !== '', { what: 'the reattachment' });
  await askCluster(next.runDir, 'upgrade', null);
  return next;
}

/** Resolves when the upgrade is at this step, or has failed. */
const reach = (cluster: SpawnedCluster, step: string): Promise<Status> =>
  waitUntil(
    async () => {
      const status = await statusOf(cluster);
      return status.upgrade?.step === step || status.upgrade?.failure !== undefined ? status : null;
    },
    { every: statusEveryMs, what: `the step ${step}` },
  ) as Promise<Status>;

test('the only balancer finishes a request beside its successor, also through a second upgrade, and nothing counts as a crash', async () => {
  // The request would not outlast a drain of its worker.
  const options = { nodes: 2, flags: ['--drain-time', '1s', '--stop-timeout', '10m'] };
  const first = await startCluster(options);
  const old = pidsIn(await statusOf(first));
  const users = await createUsers(first.url, 10);
  const gate = join(first.folder, 'gate');
  const held = await fetch(`${first.url}/until?begun&file=${gate}`);
  const load = startLoad(users);

  const second = await beginUpgrade(first, options);
  const overlap = await reach(second, 'requests');
  expect(overlap.balancers).toMatchObject([{ id: 'b1', incarnation: 2, health: 'alive' }]);
  expect(await operate(second, 'status')).toMatch(/the upgrade from Limpet \S+ on Node \S+ to .* is under way/);
  const third = await beginUpgrade(second, options);
  await reach(third, 'requests');
  const served = load.requests;
  await waitUntil(() => load.requests > served + 100, { what: 'the load to go on' });
  expect(old.filter(isRunning)).toEqual(old);

  writeFileSync(gate, '');
  expect(await held.text()).toBe('');
  const done = await reach(third, 'done');
  expect([done.upgrade?.failure, done.lastDeaths, [...old, ...pidsIn(overlap)].filter(isRunning)]).toEqual([
    undefined,
    [],
    [],
  ]);
  expect(await load.end()).toMatchObject(nothingFailed);
  expect([...second.events, ...third.events].filter(({ event }) => /died|death|warning/.test(String(event)))).toEqual(
    [],
  );
  const metrics = await (await fetch(new URL('/metrics', third.adminUrl))).text();
  expect(metrics.match(/(?<=^limpet_failures_total\S* ).*/gm)).toEqual(['0', '0', '0']);
  expect(await third.stop()).toBe(0);
});

test('the users of two upstreams keep them, and so does one whose sign-in ends in the old balancer', async () => {
  const slow = new EventEmitter().setMaxListeners(0);
  const run = async (name: string): Promise<string> => {
    const server = createServer(async (request, response) => {
      if (request.url === '/slow') await once(slow, 'end');
      if (!request.headers.cookie?.includes('JSESSIONID'))
        response.setHeader('set-cookie', `JSESSIONID=${randomUUID()}`);
      response.end(name);
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close().closeAllConnections());
    await once(server, 'listening');
    return `${name}=http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const flags = ['--stickiness', 'learn;cookie=JSESSIONID', '--stop-timeout', '10m'];
  const options = { upstreams: [await run('n1'), await run('n2')], flags };
  const first = await startCluster(options);
  const visit = async (path: string, cookie = '') => {
    const response = await fetch(first.url + path, { headers: { cookie, connection: 'close' } });
    return { home: await response.text(), cookie: cookie || String(response.headers.get('set-cookie')).split(';')[0] };
  };
  const times = <Result>(count: number, act: () => Promise<Result>) => Promise.all(Array.from({ length: count }, act));
  const early = await times(24, () => visit('/'));
  const late = times(24, async () => {
    const user = await visit('/slow');
    return [user, await visit('/', user.cookie)];
  });
  const inFlight = async () => (await statusOf(first)).pools[0]?.upstreams.reduce((sum, one) => sum + one.inFlight, 0);
  await waitUntil(async () => (await inFlight()) === 24, { every: statusEveryMs, what: 'the slow sign-ins' });

  const second = await beginUpgrade(first, options);
  await reach(second, 'requests');
  slow.emit('end');
  for (const [signedIn, back] of await late) expect(back).toEqual(signedIn);
  expect((await reach(second, 'done')).upgrade?.failure).toBeUndefined();
  expect(await Promise.all(early.map(({ cookie }) => visit('/', cookie)))).toEqual(early);
  expect(new Set(early.map(({ home }) => home))).toEqual(new Set(['n1', 'n2']));
});

test('nobody is signed out whose session is in Redis', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const options = { nodes: 2, balancers: 2, flags: ['--store', `redis://127.0.0.1:${redis.port}`] };
  const first = await startCluster(options);
  const load = startLoad(await createUsers(first.url, 10));
  expect((await reach(await beginUpgrade(first, options), 'done')).upgrade?.failure).toBeUndefined();
  expect(await load.end()).toMatchObject(nothingFailed);
});

test.each([1, 2])(
  'with %i nodes, an app that no longer starts leaves an old worker serving, until it is repaired',
  async (nodes) => {
    const folder = temporaryFolder();
    const [app, broken] = [join(folder, 'app.mjs'), join(folder, 'broken')];
    writeFileSync(
      app,
      `import { existsSync } from 'node:fs';
    if (existsSync('broken')) throw new Error('built for another Node');
    await import(${JSON.stringify(counterApp)});`,
    );
    const options = { app, nodes, folder };
    const first = await startCluster(options);
    const last = (await statusOf(first)).nodes.at(-1)?.pid;
    const users = await createUsers(first.url, 10);
    writeFileSync(broken, '');
    const second = await beginUpgrade(first, options);
    const failed = await reach(second, 'done');
    expect(failed.upgrade).toMatchObject({
      step: nodes === 1 ? 'trial' : 'workers',
      failure: expect.stringContaining('Error: built for another Node'),
    });
    expect(JSON.stringify(await second.status())).not.toContain('built for another Node');
    expect(failed.nodes.at(-1)).toMatchObject({ pid: last, health: 'alive' });
    await checkAll(users);

    rmSync(broken);
    const done = await reach(await beginUpgrade(second, options), 'done');
    expect([done.upgrade?.failure, done.ring.length, isRunning(Number(last))]).toEqual([undefined, nodes, false]);
    await checkAll(users);
  },
);

test('a restart during the trial of an upgrade is no fault of the app', async () => {
  const folder = temporaryFolder();
  const [app, slow] = [join(folder, 'app.mjs'), join(folder, 'slow')];
  const waiting = `import { existsSync } from 'node:fs';
    while (existsSync('slow')) await new Promise((resolve) => setTimeout(resolve, 20));
    await import(${JSON.stringify(counterApp)});`;
  writeFileSync(app, waiting);
  const options = { app, nodes: 1, folder };
  const first = await startCluster(options);
  writeFileSync(slow, '');
  const second = await beginUpgrade(first, options);
  await reach(second, 'trial');
  await askCluster(second.runDir, 'restart', {});
  rmSync(slow);
  expect((await reach(second, 'done')).upgrade?.failure).toBeUndefined();
});

test('the command names a stop and a start for a cluster that is no service, and the supervisor refuses during a canary', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const { code, stderr } = await runLimpet(['upgrade', '--run-dir', cluster.runDir]);
  expect([code, stderr.replace(/\s+/g, ' ')]).toEqual([
    1,
    expect.stringContaining('run limpet stop and then limpet start'),
  ]);
  await operate(cluster, 'canary', 'start', counterApp);
  await expect(askCluster(cluster.runDir, 'upgrade', null)).rejects.toThrow('the canary v2 runs');
});
