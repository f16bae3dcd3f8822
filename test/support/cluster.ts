import { AsyncLocalStorage } from 'node:async_hooks';
import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runLimpet } from './command.ts';
import { awaitCoverage } from './coverage-counts/recorder.ts';
import { timesEnv } from './failure-times.ts';
import { killAll, pidsMarked } from './processes.ts';
import { logsInSharedMemory } from './shared-memory.ts';
import { allAlive, readStatus, type StatusJson } from './status.ts';
import { hangMs, spanOf, statusEveryMs, waitUntil } from './wait-until.ts';

/** The command as its users run it. */
export const limpetBin = fileURLToPath(new URL('../../packages/limpet/bin/limpet.js', import.meta.url));
export const counterApp = fileURLToPath(new URL('../apps/counter-app.mjs', import.meta.url));

export interface SpawnedClusterOptions {
  /** Null starts no app, only the pools of a configuration file. */
  readonly app?: string | null;
  /** Running external upstreams to use instead of an app: `n1=http://127.0.0.1:8081`. */
  readonly upstreams?: readonly string[];
  /** Memory stores are adopted with any number. `default` gives neither `--nodes` nor that choice. */
  readonly nodes?: number | 'default';
  readonly balancers?: number;
  /** Further flags of `limpet start`. */
  readonly flags?: readonly string[];
  readonly appArguments?: readonly string[];
  readonly env?: { readonly [name: string]: string | undefined };
  /** Working directory; a fresh temporary one unless given. */
  readonly folder?: string;
  /** Wraps the command in another one, such as a terminal or a package runner. */
  readonly through?: (command: readonly string[]) => readonly string[];
  /** If false, the start returns without waiting for the cluster. */
  readonly waitReady?: boolean;
}

/** One line of the supervisor's JSON log. */
export interface LogLine {
  readonly [key: string]: unknown;
}

/** A running cluster of real processes. Ended after the test that started it, whatever that test does. */
export interface SpawnedCluster {
  readonly folder: string;
  readonly runDir: string;
  readonly supervisor: ChildProcess;
  readonly url: string;
  readonly adminUrl: string;
  /** Every JSON line the supervisor has printed so far. */
  readonly events: readonly LogLine[];
  /** The supervisor's stdout and stderr so far. */
  output(): string;
  status(): Promise<StatusJson>;
  /** Sends `signal` (default SIGKILL) to the worker of `node`, and returns its pid. It awaits `moment` just before the signal. */
  kill(node: string, signal?: NodeJS.Signals, moment?: () => Promise<void>): Promise<number>;
  /** All processes of this cluster that run now, from /proc. */
  pids(): readonly number[];
  /** Resolves when every node is alive and has taken over its sessions, and no restart is under way. */
  settled(timeout?: number): Promise<StatusJson>;
  /** Resolves with the exit code, or null if a signal ended the process. */
  ended(timeout?: number): Promise<number | null>;
  /** Sends SIGTERM, and waits for the exit. */
  stop(): Promise<number | null>;
}

/** Clusters and temporary folders that end together. */
class ClusterScope {
  /** The folder of each mark. */
  readonly running = new Map<string, string>();
  readonly outputs: (() => string)[] = [];
}

const fileScope = new ClusterScope();
const scopes = new Set([fileScope]);
const currentScope = new AsyncLocalStorage<ClusterScope>();
const ownScope = (): ClusterScope => currentScope.getStore() ?? fileScope;

/** The last lines that each cluster of this test has printed. */
export const lastOutputs = (): readonly string[] =>
  [...new Set([fileScope, ownScope()])]
    .flatMap(({ outputs }) => outputs)
    .map((output) => output().split('\n').slice(-60).join('\n'));

/** Kills every process of the cluster with this mark. It repeats until none is left, because a supervisor may be starting a worker. */
function endMarked(mark: string): void {
  for (let round = 0; round < 50; round += 1) {
    const pids = pidsMarked(mark);
    if (pids.length === 0) return;
    killAll(pids);
  }
}

function endScope({ running, outputs }: ClusterScope): void {
  if (outputs.length > 0) awaitCoverage();
  for (const mark of running.keys()) endMarked(mark);
  for (const folder of running.values()) {
    // Only temporary folders are deleted, whatever folder a test names.
    if (resolve(folder).startsWith(`${resolve(tmpdir())}${sep}`)) {
      for (const log of logsInSharedMemory(folder)) rmSync(log, { recursive: true, force: true, maxRetries: 5 });
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  }
  running.clear();
  outputs.length = 0;
}

function endAll(): void {
  for (const scope of scopes) endScope(scope);
}
process.on('exit', endAll);
// Vitest ends a hung test file with a signal, which emits no exit event, and it replaces process.exit.
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    endAll();
    process.kill(process.pid, signal);
  });
}

/** A cluster started in `beforeAll` lives as long as the file; one started in a test ends with it. */
let keepForFile = false;

/** For the hooks in `setup.ts`. */
export function endClustersOf(scope: 'test' | 'file'): void {
  if (scope === 'file') {
    keepForFile = false;
    endAll();
  } else if (!keepForFile) endScope(ownScope());
}

/** For `setup.ts`: the clusters and folders of a concurrent test end with it, and not with a test that runs beside it. */
export async function withOwnClusters(runTest: () => Promise<void>): Promise<void> {
  const scope = new ClusterScope();
  scopes.add(scope);
  try {
    await currentScope.run(scope, runTest);
  } finally {
    endScope(scope);
  }
}

/** Starts a cluster for all tests of a file: call it in `beforeAll`, and `endClusters` in `afterAll`. */
export async function startClusterForFile(options: SpawnedClusterOptions = {}): Promise<SpawnedCluster> {
  keepForFile = true;
  return startCluster(options);
}
export const endClusters = endAll;

/** A temporary folder that is deleted when the test's clusters end. */
export function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  ownScope().running.set(folder, folder);
  return folder;
}

/** Starts `limpet start` as a user would and waits until every node is alive. */
export async function startCluster(options: SpawnedClusterOptions = {}): Promise<SpawnedCluster> {
  const folder = options.folder ?? temporaryFolder();
  const mark = `limpet-test-mark-${randomBytes(8).toString('hex')}`;
  const { running, outputs } = ownScope();
  running.set(mark, folder);
  const runDir = join(folder, '.limpet');
  const { upstreams = [], balancers = 1, flags = [], appArguments = [] } = options;
  const { app = upstreams.length > 0 ? null : counterApp } = options;
  const { nodes: asked = app === null ? 0 : 4 } = options;
  const nodes = asked === 'default' ? 1 : asked;
  const nodeFlags = asked === 'default' ? [] : ['--nodes', String(nodes)];
  const adoption = asked === 1 ? { LIMPET_ADOPT_SESSIONS: 'on' } : {};
  const what = app === null ? upstreams.flatMap((one) => ['--upstream', one]) : [app, ...nodeFlags];
  const counts = ['--balancers', String(balancers)];
  const ports = ['--port', '0', '--admin-port', '0', '--run-dir', runDir, '--log', 'json'];
  const tail = appArguments.length > 0 ? ['--', ...appArguments] : [];
  const plain = [process.execPath, limpetBin, 'start', ...what, ...ports, ...counts, ...flags, ...tail];
  const [program = '', ...args] = options.through ? options.through(plain) : plain;
  const supervisor = spawn(program, args, {
    cwd: folder,
    env: { ...process.env, NODE_ENV: 'production', ...timesEnv(), ...adoption, ...options.env, LIMPET_TEST_MARK: mark },
    stdio: ['ignore', 'pipe', 'pipe'],
  });

  let printed = '';
  let partial = '';
  const events: LogLine[] = [];
  supervisor.stdout.setEncoding('utf8').on('data', (text: string) => {
    printed += text;
    const lines = (partial + text).split('\n');
    partial = lines.pop() ?? '';
    for (const line of lines) {
      if (line.startsWith('{')) events.push(JSON.parse(line));
    }
  });
  supervisor.stderr.setEncoding('utf8').on('data', (text: string) => {
    printed += text;
  });
  const killed = new Set<number>();
  const exit = new Promise<number | null>((resolve) => supervisor.once('close', resolve));

  const ready = (): LogLine | undefined => events.find((line) => line.event === 'ready');
  const addressOf = (key: string): string => {
    const address = ready()?.[key];
    return typeof address === 'string' ? address : '';
  };
  const status = (): Promise<StatusJson> =>
    addressOf('adminUrl') ? readStatus(addressOf('adminUrl')) : statusByCommand(folder, runDir);
  const cluster: SpawnedCluster = {
    folder,
    runDir,
    supervisor,
    get url() {
      return addressOf('url');
    },
    get adminUrl() {
      return addressOf('adminUrl');
    },
    events,
    output: () => printed,
    status,
    pids: () => pidsMarked(mark),
    async kill(node, signal = 'SIGKILL', moment = () => Promise.resolve()) {
      const found = (await status()).nodes.find(({ id }) => id === node);
      if (!found?.pid) throw new Error(`${node} has no process`);
      await moment();
      process.kill(found.pid, signal);
      if (signal === 'SIGKILL') killed.add(found.pid);
      return found.pid;
    },
    async settled(timeout = hangMs) {
      let last: StatusJson | null = null;
      const look = async (): Promise<StatusJson | null> => {
        last = await status();
        // The status still looks healthy for a moment after a kill.
        if (last.nodes.some(({ pid }) => pid !== null && killed.has(pid))) return null;
        return allAlive(last, nodes) ? last : null;
      };
      try {
        return (await waitUntil(look, {
          timeout,
          every: statusEveryMs,
          what: `${nodes} nodes alive and settled`,
        })) as StatusJson;
      } catch (error) {
        throw new Error(`not settled: ${JSON.stringify(last)}`, { cause: error });
      }
    },
    async ended(timeout = hangMs) {
      await waitUntil(() => supervisor.exitCode !== null || supervisor.signalCode !== null, {
        timeout,
        what: 'the end of limpet start',
      });
      // A package runner may exit while its children keep its output open.
      return Promise.race([exit, spanOf(2_000).then(() => supervisor.exitCode)]);
    },
    async stop() {
      supervisor.kill('SIGTERM');
      return cluster.ended();
    },
  };
  outputs.push(cluster.output);
  if (options.waitReady === false) return cluster;
  try {
    await waitUntil(() => ready() || supervisor.exitCode !== null, { what: 'the ready line' });
    if (!ready()) throw new Error('it has ended');
    await cluster.settled();
  } catch (error) {
    throw new Error(`the cluster did not start: ${error}; it printed:\n${printed}`, { cause: error });
  }
  return cluster;
}

async function statusByCommand(folder: string, runDir: string): Promise<StatusJson> {
  const { stdout } = await runLimpet(['status', '--json', '--run-dir', runDir], { folder });
  return JSON.parse(stdout);
}
