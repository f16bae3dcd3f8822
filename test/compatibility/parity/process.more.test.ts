import { once } from 'node:events';
import { realpathSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import {
  appFile,
  endHosts,
  expectDifference,
  expectSame,
  type Host,
  type HostOptions,
  startAlone,
  startLimpet,
} from './hosts.ts';

/** The lane has no bearing on the process, so one cluster is enough. */
const startBoth = (app: string, options: HostOptions): Promise<readonly Host[]> =>
  Promise.all([startAlone(appFile(app), options), startLimpet('fast', appFile(app), options)]);

describe('a running process', () => {
  let hosts: readonly Host[] = [];
  beforeAll(async () => {
    const env = { NODE_OPTIONS: `--require ${JSON.stringify(appFile('agent.cjs'))}` };
    // With more processes than processors, Limpet adds a flag of V8.
    hosts = await startBoth('process.cjs', {
      env,
      appArguments: ['--port', '1', 'a b', ''],
      nodes: 'default',
      flags: ['--balancers', '2'],
    });
  });
  afterAll(endHosts);
  const ask = (name: string) => async (host: Host) => JSON.parse((await fetchOnce(`${host.url}/${name}`)).body);
  const own = { execArgv: [], agent: 'loaded', hasIdentity: false };

  test.each([
    ['its arguments', 'argv', expect.objectContaining({ argv: expect.arrayContaining(['a b', '']) })],
    ["Node's flags and its preloads", 'own', own],
    ['the main module', 'main', { isMain: true, id: '.', parent: null, isMainModule: true }],
    ['no channel to a parent', 'ipc', { send: 'undefined', channel: 'undefined' }],
    ['the standard streams', 'streams', [{ fd: 0 }, { fd: 1 }, { fd: 2 }]],
    ['the default handling of errors and signals', 'listeners', [0, 0, 0, 0, 0, 0]],
    ['umask and priority', 'limits', expect.objectContaining({ umask: process.umask() })],
    ['threads, also with its execArgv', 'threads', [own, own, own]],
    ['child processes', 'children', [own, 'loaded\n']],
    ['the role of a primary', 'cluster', { isPrimary: true, isWorker: false }],
    ['the signals that are sent to it', 'signal', 'SIGHUP'],
  ])('has %s as under Node alone', async (_, name, expected) => {
    expect(await expectSame(hosts, ask(name))).toEqual(expected);
  });

  test('runs in the folder of the command', async () => {
    for (const host of hosts) expect(await ask('cwd')(host)).toBe(realpathSync(host.folder));
  });

  test('has the same environment, and three more variables', async () => {
    const [alone] = await Promise.all(hosts.map(ask('env')));
    const changed = async (host: Host) => {
      const env = await ask('env')(host);
      return Object.keys({ ...alone, ...env })
        .filter((name) => env[name] !== alone[name])
        .sort();
    };
    const limpet = ['LIMPET_APP_VERSION', 'LIMPET_NODE', 'NODE_APP_INSTANCE'];
    await expectDifference('`process.env`', hosts, changed, { node: [], limpet });
  });

  test('runs the first promises of a CommonJS file before its ticks', async () => {
    await expectDifference('first tick', hosts, ask('order'), {
      node: ['tick', 'promise'],
      limpet: ['promise', 'tick'],
    });
  });

  test('writes its output to a file', async () => {
    await expectDifference('standard streams', hosts, ask('output'), { node: false, limpet: true });
  });

  test('may not fork a cluster of its own', async () => {
    await expectDifference('`cluster.fork()`', hosts, ask('fork'), { node: 'forked', limpet: 'LIMPET_APP_CLUSTER' });
  });

  test("stops in order although the app's preload exits on SIGTERM", async () => {
    const cluster = hosts[1]?.cluster;
    expect(await cluster?.stop()).toBe(0);
    expect(cluster?.events.at(-1)).toMatchObject({ event: 'stopped' });
    expect(cluster?.pids()).toEqual([]);
  });
});

describe('a process that ends', () => {
  afterEach(endHosts);
  const printedBy = (host: Host): readonly string[] => host.output().match(/app: \w+/g) ?? [];
  const stopWith = (signal: NodeJS.Signals) => async (host: Host) => {
    host.process.kill(signal);
    await once(host.process, 'close');
    return printedBy(host);
  };

  test('cleans up on SIGINT if it listens only for that, and ends when nothing is left to do', async () => {
    const hosts = await startBoth('ending.mjs', { appArguments: ['SIGINT', 'close'], flags: ['--kill-timeout', '1m'] });
    await expectSame(hosts, async ({ url }) => (await fetchOnce(url)).body);
    expect(await expectSame(hosts, stopWith('SIGINT'))).toEqual(['app: SIGINT', 'app: beforeExit', 'app: exit']);
  });

  test('gets the SIGINT of Ctrl-C if it listens for both signals, and runs its listeners for exit if it raises it again', async () => {
    const hosts = await startBoth('ending.mjs', { appArguments: ['SIGINT,SIGTERM', 'raise'] });
    const limpet = ['app: SIGINT', 'app: exit'];
    await expectDifference('signals', hosts, stopWith('SIGINT'), { node: ['app: SIGINT'], limpet });
  });

  test('is started again after it has exited', async () => {
    const hosts = await startBoth('ending.mjs', { appArguments: ['SIGTERM', 'code'] });
    const exit = async ({ url, process: started, cluster }: Host) => {
      await fetchOnce(`${url}/exit`);
      const isBack = () =>
        cluster?.events.some(({ event, incarnation }) => event === 'node-joined' && incarnation === 2);
      await waitUntil(() => started.exitCode !== null || isBack(), { what: 'the exit' });
      return started.exitCode ?? (await fetchOnce(url)).status;
    };
    await expectDifference('exit codes', hosts, exit, { node: 3, limpet: 200 });
  });
});
