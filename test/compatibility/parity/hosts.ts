import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import {
  endClusters,
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startClusterForFile,
  temporaryFolder,
} from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** One way to run an app: `node app.js`, or `limpet start app.js` with one of the lanes. */
export interface Host {
  readonly name: 'node' | 'fast' | 'careful';
  readonly port: number;
  readonly url: string;
  /** The app's working directory. */
  readonly folder: string;
  /** The process that the operator has started. */
  readonly process: ChildProcess;
  /** Null for Node alone. */
  readonly cluster: SpawnedCluster | null;
  output(): string;
}

export type HostOptions = Pick<SpawnedClusterOptions, 'env' | 'flags' | 'nodes' | 'appArguments'>;

export const appFile = (name: string): string => fileURLToPath(new URL(`apps/${name}`, import.meta.url));

const alone = new Set<ChildProcess>();

/** Call it in `afterAll`, or in `afterEach` if each test starts its own hosts. */
export function endHosts(): void {
  for (const child of alone) child.kill('SIGKILL');
  alone.clear();
  endClusters();
}
process.on('exit', endHosts);

/** Runs the app, which listens on `PORT`, in all three ways. A cluster has one node unless the options say otherwise. */
export const startHosts = (app: string, options: HostOptions = {}): Promise<readonly Host[]> =>
  Promise.all([startAlone(app, options), startLimpet('fast', app, options), startLimpet('careful', app, options)]);

export async function startLimpet(name: 'fast' | 'careful', app: string, options: HostOptions = {}): Promise<Host> {
  const flags = [...(name === 'careful' ? ['--lane', 'careful'] : []), ...(options.flags ?? [])];
  const cluster = await startClusterForFile({ app, nodes: 1, ...options, flags });
  const port = Number(new URL(cluster.url).port);
  const { folder, supervisor, output } = cluster;
  return { name, port, url: `http://127.0.0.1:${port}`, folder, process: supervisor, cluster, output };
}

export async function startAlone(app: string, { env, appArguments = [] }: HostOptions = {}): Promise<Host> {
  const [port, folder] = [await reservePort(), temporaryFolder()];
  const child = spawn(process.execPath, [app, ...appArguments], {
    cwd: folder,
    env: { ...process.env, ...env, NODE_ENV: 'production', PORT: String(port) },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  alone.add(child);
  let printed = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      printed += text;
    });
  await waitUntil(async () => child.exitCode !== null || (await accepts(port)), { timeout: 30_000, what: app });
  if (child.exitCode !== null) throw new Error(`${app} has ended under Node alone:\n${printed}`);
  const url = `http://127.0.0.1:${port}`;
  return { name: 'node', port, url, folder, process: child, cluster: null, output: () => printed };
}

async function accepts(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.destroy();
  return true;
}

type Observe<T> = (host: Host) => Promise<T>;

async function observeAll<T>(hosts: readonly Host[], observe: Observe<T>): Promise<Record<string, T>> {
  return Object.fromEntries(await Promise.all(hosts.map(async (host) => [host.name, await observe(host)])));
}

const forEachHost = (hosts: readonly Host[], node: unknown, limpet: unknown): Record<string, unknown> =>
  Object.fromEntries(hosts.map(({ name }) => [name, name === 'node' ? node : limpet]));

/** Expects that Limpet shows what Node alone shows, and returns that. */
export async function expectSame<T>(hosts: readonly Host[], observe: Observe<T>): Promise<T> {
  const seen = await observeAll(hosts, observe);
  expect(seen).toEqual(forEachHost(hosts, seen.node, seen.node));
  return seen.node as T;
}

/** Expects an intended difference. `subject` is the first cell of its row in docs/process-rules.md, which differences.test.ts checks. */
export async function expectDifference<T>(
  subject: string,
  hosts: readonly Host[],
  observe: Observe<T>,
  { node, limpet }: { readonly node: unknown; readonly limpet: unknown },
): Promise<void> {
  expect(limpet, subject).not.toEqual(node);
  expect(await observeAll(hosts, observe), subject).toEqual(forEachHost(hosts, node, limpet));
}
