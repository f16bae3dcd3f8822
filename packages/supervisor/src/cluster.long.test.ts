import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Config, defaultConfig } from '@limpet/config';
import { startTimeOf } from '@limpet/system';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { ClusterEvent } from './base/events.ts';
import { askCluster } from './client/ask-cluster.ts';
import { stopOrphans } from './client/stop-orphans.ts';
import { type Cluster, startCluster } from './start.ts';

const fixture = (name: string) => new URL(`../fixtures/${name}`, import.meta.url);

let folder = '';
let events: ClusterEvent[] = [];
const clusters: Cluster[] = [];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  events = [];
});
afterEach(async () => {
  for (const cluster of clusters.splice(0)) await cluster.abort();
  await stopOrphans(folder);
  rmSync(folder, { recursive: true, force: true });
});

const optionsFor = (args: readonly string[], more: Partial<Config> = {}): Config => ({
  ...defaultConfig(),
  app: {
    file: fileURLToPath(fixture('app.mjs')),
    args,
    nodeArgs: [],
    env: {},
    cwd: folder,
    preload: fixture('preload.mjs'),
  },
  balancerEntry: fixture('balancer.mjs'),
  nodes: 2,
  port: 0,
  adminPort: 0,
  runDir: folder,
  orphanMs: 60_000,
  keepSessions: false,
  drainMs: 1_000,
  ...more,
});

async function start(args: readonly string[] = [], more: Partial<Config> = {}): Promise<Cluster> {
  const cluster = await startCluster(optionsFor(args, more), (event) => events.push(event));
  clusters.push(cluster);
  return cluster;
}

const text = async (url: string): Promise<string> => (await fetch(url)).text();
const pidsOf = (cluster: Cluster): readonly number[] =>
  [...cluster.status().nodes, ...cluster.status().balancers].flatMap(({ pid }) => pid ?? []);
const kinds = (kind: ClusterEvent['kind']) => events.filter((event) => event.kind === kind);

describe('cluster', () => {
  test('reports every figure of a start, a kill, a return and a stop, and leaves nothing behind', async () => {
    const cluster = await start();
    expect(await text(cluster.url)).toMatch(/^n\d 1 1$/);
    const report = await cluster.kill('n2', 'SIGKILL');
    expect(report).toMatchObject({ node: 'n2', incarnation: 1, how: 'SIGKILL', cause: 'killed', complete: true });
    expect(report).toMatchObject({ sessions: 10, took: { n1: 10 }, lost: 0, view: { term: 1, number: 2 } });
    for (const ms of [report.detectedMs, report.servedAfterMs, report.copiesAfterMs, report.backAfterMs]) {
      expect(ms).toBeGreaterThan(0);
    }
    const status = cluster.status();
    expect(status.lastDeaths).toEqual([report]);
    expect(status.nodes[1]).toMatchObject({ id: 'n2', incarnation: 2, health: 'alive', starts: 2 });
    expect(kinds('death')).toEqual([{ kind: 'death', report }]);
    const pids = pidsOf(cluster);
    expect(pids).toHaveLength(3);
    await cluster.stop();
    expect(pids.map(startTimeOf)).toEqual([null, null, null]);
    expect(readdirSync(folder).sort()).toEqual([
      '.gitignore',
      'admin-token',
      'adoption.json',
      'keys',
      'logs',
      'views.json',
      'wishes.json',
    ]);
  });

  test('keeps its key and takes the next term when it restarts in the same run directory', async () => {
    await (await start()).stop();
    const key = readFileSync(join(folder, 'keys'), 'utf8');
    const cluster = await start();
    expect(cluster.status().view).toEqual({ term: 2, number: 1 });
    expect(readFileSync(join(folder, 'keys'), 'utf8')).toBe(key);
  });

  test('works in a folder of 200 characters with a space and an umlaut', async () => {
    const runDir = join(folder, `d\u00fc sen ${'x'.repeat(90)}`, 'y'.repeat(100), '.limpet');
    mkdirSync(runDir, { recursive: true });
    const cluster = await start([], { runDir });
    expect(await text(cluster.url)).toMatch(/^n\d 1 1$/);
    expect(await askCluster(runDir, 'status', {})).toMatchObject({ ring: ['n1', 'n2'] });
  });

  test('takes status, session, kill and stop over the control socket, and explains a wrong command', async () => {
    const cluster = await start();
    expect(await askCluster(folder, 'status', {})).toMatchObject({ url: cluster.url, ring: ['n1', 'n2'] });
    const session = await askCluster(folder, 'session', {});
    expect(session).toMatchObject({
      cookie: expect.stringMatching(/^JSESSIONID=[\w-]{40}$/),
      primary: expect.any(String),
    });
    expect(await askCluster(folder, 'session', { id: (session as { cookie: string }).cookie })).toEqual(session);
    await expect(askCluster(folder, 'session', { id: 'x' })).rejects.toMatchObject({ code: 'LIMPET_BAD_COMMAND' });
    await expect(askCluster(folder, 'kill', { node: 'n9' })).rejects.toThrow(
      'there is no node "n9": the nodes are n1, n2',
    );
    await expect(askCluster(folder, 'kill', { node: 'n1', signal: 'STOP' })).rejects.toThrow(/not a signal that ends/);
    expect(await askCluster(folder, 'kill', { node: 'n1', signal: 'KILL' })).toMatchObject({
      node: 'n1',
      complete: true,
    });
    await askCluster(folder, 'stop', {});
    await expect(askCluster(folder, 'status', {})).rejects.toMatchObject({ code: 'LIMPET_NO_CLUSTER' });
  });

  test('fails no accepted request in a stop under load, and then refuses connections', async () => {
    const cluster = await start();
    let sent = 0;
    const ask = (path: string) =>
      new Promise<string>((resolve) => {
        request(`${cluster.url}${path}`, { agent: false }, (res) => {
          res.resume().on('end', () => resolve(String(res.statusCode)));
        })
          .on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? 'error'))
          .end(() => (sent += 1));
      });
    const askSlowly = (length: number) => Array.from({ length }, () => ask('/slow'));
    const [closed, running] = [ask('/closed'), askSlowly(20)];
    await text(`${cluster.url}/pid`);
    // The balancer gets its order to stop while connections wait in the backlog, as on a busy machine.
    const pid = cluster.status().balancers[0]?.pid ?? expect.unreachable();
    process.kill(pid, 'SIGSTOP');
    const waiting = askSlowly(100);
    await vi.waitFor(() => expect(sent).toBe(121));
    const stopped = cluster.stop();
    process.kill(pid, 'SIGCONT');
    // The kernel resets a connection that arrives between the last accept and the close, so none is opened in that moment.
    expect(await closed).toBe('200');
    expect(await ask('/slow')).toBe('ECONNREFUSED');
    expect(new Set(await Promise.all([...running, ...waiting]))).toEqual(new Set(['200']));
    await stopped;
  });

  test('warns if the run directory becomes unwritable, and still replaces dead workers', async () => {
    const cluster = await start();
    rmSync(join(folder, 'views.json'));
    mkdirSync(join(folder, 'views.json'));
    rmSync(join(folder, 'processes.json'));
    mkdirSync(join(folder, 'processes.json'));
    expect(await cluster.kill('n1', 'SIGKILL')).toMatchObject({ complete: true, took: { n2: 10 } });
    expect(kinds('warning').length).toBeGreaterThanOrEqual(2);
  });

  test('replaces its only balancer on the same port', async () => {
    const cluster = await start();
    const pid = Number(await text(`${cluster.url}/pid`));
    process.kill(pid, 'SIGKILL');
    await vi.waitFor(async () => expect(Number(await text(`${cluster.url}/pid`))).not.toBe(pid));
    expect(kinds('balancer-died')).toEqual([{ kind: 'balancer-died', balancer: 'b1', how: 'SIGKILL' }]);
  });

  test('reports the sessions that a death loses with the store memory', async () => {
    const cluster = await start([], { store: 'memory' });
    await vi.waitFor(() => expect(cluster.status().nodes[0]?.sessions.primary).toBe(30));
    const report = await cluster.kill('n1', 'SIGKILL');
    expect(report).toMatchObject({ sessions: 30, lost: 30, took: {}, copiesAfterMs: null, complete: true });
    expect(cluster.status()).toMatchObject({ copies: 1, ring: ['n1', 'n2'] });
  });
});

describe('a start', () => {
  test("fails with the app's error, shown once, if all nodes throw, and leaves nothing behind", async () => {
    await expect(start(['throw'])).rejects.toMatchObject({
      code: 'LIMPET_ALL_NODES_FAILED',
      detail: { reason: 'Error: no ledger at 127.0.0.1:5432' },
    });
    const shown = events.filter((event) => event.kind === 'output' && event.line.startsWith('Error: '));
    expect(shown).toHaveLength(1);
    expect(kinds('node-failed')).toHaveLength(2);
    expect(kinds('start-failed')).toHaveLength(8);
    expect(existsSync(join(folder, 'processes.json'))).toBe(false);
  });

  test('runs the other nodes if one never listens, and says why that one is down', async () => {
    const cluster = await start(['throw', 'n2']);
    await vi.waitFor(() => expect(cluster.status().nodes[1]?.givenUp).toBe(true));
    expect(cluster.status().nodes[1]).toMatchObject({
      health: 'dead',
      reason:
        'Error: no ledger at 127.0.0.1:5432. If the app cannot run twice, as when it locks its data, start Limpet with --nodes 1',
      starts: 5,
    });
    expect(cluster.status().ring).toEqual(['n1']);
  });

  test('refuses the run directory of a running cluster, and names its pid', async () => {
    await start();
    await expect(start()).rejects.toThrow(`a cluster is running in ${folder} (process ${process.pid})`);
  });

  test('refuses a port in use, and leaves nothing behind', async () => {
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const port = (other.address() as { port: number }).port;
    try {
      await expect(start([], { port })).rejects.toMatchObject({ code: 'LIMPET_PORT_IN_USE' });
      await expect(start([], { adminPort: port })).rejects.toThrow(/--admin-port/);
    } finally {
      other.close();
    }
    expect(existsSync(join(folder, 'sockets'))).toBe(false);
  });

  test('ends as a stopped cluster if a command stops it meanwhile', async () => {
    const started = start(['never']);
    await vi.waitFor(() => expect(existsSync(join(folder, 'cluster.json'))).toBe(true));
    await askCluster(folder, 'stop', {});
    await (await started).stopped;
    expect(events.map(({ kind }) => kind)).toEqual(['starting', 'stopping', 'stopped']);
    expect(existsSync(join(folder, 'processes.json'))).toBe(false);
  });

  test('fails if the first view cannot be written, and leaves nothing behind', async () => {
    mkdirSync(join(folder, 'views.json'));
    await expect(start()).rejects.toMatchObject({ code: 'LIMPET_RUN_DIRECTORY' });
    expect(existsSync(join(folder, 'processes.json'))).toBe(false);
  });

  test('rejects with the reason if it is interrupted, and leaves nothing behind', async () => {
    const controller = new AbortController();
    const started = startCluster(optionsFor(['never']), (event) => events.push(event), controller.signal);
    controller.abort(new Error('interrupted'));
    await expect(started).rejects.toThrow('interrupted');
    expect(existsSync(join(folder, 'processes.json'))).toBe(false);
  });
});

describe('without a supervisor', () => {
  test('the workers go on until a stop ends them', async () => {
    const program = join(folder, 'supervise.mjs');
    const index = new URL('../dist/index.js', import.meta.url).href;
    const options = JSON.stringify({
      ...optionsFor([]),
      app: { ...optionsFor([]).app, preload: null },
    });
    writeFileSync(
      program,
      `import { startCluster } from ${JSON.stringify(index)};
       const options = ${options};
       options.app.preload = new URL(${JSON.stringify(fixture('preload.mjs').href)});
       options.balancerEntry = new URL(options.balancerEntry);
       const cluster = await startCluster(options, () => {});
       console.log(cluster.url);`,
    );
    const supervisor = spawn(process.execPath, [program], { stdio: ['ignore', 'pipe', 'inherit'] });
    const [line] = (await once(supervisor.stdout, 'data')) as [Buffer];
    const url = line.toString().trim();
    supervisor.kill('SIGKILL');
    await once(supervisor, 'exit');
    expect(await text(url)).toMatch(/^n\d 1 1$/);
    const { orphans: ended } = await stopOrphans(folder);
    expect(ended.map(({ name }) => name).sort()).toEqual(['b1', 'n1', 'n2']);
    expect(ended.map(({ pid }) => startTimeOf(pid))).toEqual([null, null, null]);
    expect(await stopOrphans(folder)).toEqual({ orphans: [], saved: null });
    expect(existsSync(join(folder, 'sockets'))).toBe(false);
  });
});
