import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { limpetBin, temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { killAll, pidsMarked } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';

export const suiteFolder = fileURLToPath(new URL('.', import.meta.url));
const app = join(suiteFolder, '../../apps/from-pm2/shop.cjs');
const pm2Bin = (name: string): string => join(suiteFolder, 'node_modules/pm2/bin', name);

/** A process manager that runs two processes of the app in the foreground, as in a container. */
export interface Manager {
  readonly url: string;
  /** Standard output and standard error of the manager. */
  readonly printed: { stdout: string; stderr: string };
  /** Resolves with the exit code. */
  readonly ended: Promise<number | null>;
  /** Rewrites the app's file of variables. */
  setEnv(text: string): void;
  /** Replaces the processes one after the other. */
  restart(): Promise<void>;
  /** As `docker stop` does. */
  stop(): Promise<number | null>;
}

interface Commands {
  readonly start: readonly string[];
  readonly restart: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

function pm2(folder: string, port: number): Commands {
  const home = join(folder, 'pm2');
  mkdirSync(home);
  // Without this file and the variable below, pm2 asks its makers' server for its latest version.
  writeFileSync(join(home, 'touch'), '');
  const settings = { instances: 2, exec_mode: 'cluster', max_memory_restart: '250M', kill_timeout: 20_000 };
  // pm2 gives up only after starts that end within `min_uptime`, and its default of a second is too short for a busy machine.
  const restarts = { min_uptime: 20_000, max_restarts: 3 };
  const apps = [{ name: 'app', script: app, node_args: '--env-file=app.env', ...settings, ...restarts }];
  writeFileSync(join(folder, 'ecosystem.json'), JSON.stringify({ apps }));
  return {
    start: [pm2Bin('pm2-runtime'), 'start', 'ecosystem.json'],
    restart: [pm2Bin('pm2'), 'reload', 'app'],
    env: { PORT: String(port), PM2_HOME: home, PM2_DISABLE_VERSION_CHECK: 'true', PM2_WORKER_INTERVAL: '500' },
  };
}

/** The settings are variables, as in the manual's Dockerfile. */
const limpet = (_folder: string, port: number): Commands => ({
  start: [limpetBin, 'start', app, '--env-file', 'app.env'],
  restart: [limpetBin, 'restart'],
  env: {
    LIMPET_PORT: String(port),
    LIMPET_ADMIN_PORT: '0',
    LIMPET_NODES: '2',
    LIMPET_LOG: 'raw',
    LIMPET_TRUST_PROXY: 'loopback',
    LIMPET_MAX_MEMORY: '250M',
    LIMPET_STOP_TIMEOUT: '20s',
    LIMPET_HANG_TIMEOUT: '10s',
  },
});

async function startManager(commandsOf: typeof pm2, variables: string): Promise<Manager> {
  const [folder, port] = [temporaryFolder(), await reservePort()];
  const { start, restart, env } = commandsOf(folder, port);
  const setEnv = (text: string): void => writeFileSync(join(folder, 'app.env'), text);
  setEnv(variables);
  const child = spawn(process.execPath, start, { cwd: folder, env: { ...process.env, ...env } });
  onTestFinished(() => killAll(pidsMarked(folder)));
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => {
      printed[name] += text;
    });
  const ended = once(child, 'close').then(([code]) => code as number | null);
  const isUp = (): boolean =>
    printed.stdout.split('app: listening').length > 2 &&
    (commandsOf === pm2 || printed.stdout.includes('"event":"ready"'));
  await waitUntil(() => isUp() || child.exitCode !== null, { what: 'two processes of the app' });
  return {
    url: `http://127.0.0.1:${port}`,
    printed,
    ended,
    setEnv,
    async restart() {
      expect(await runCommand(process.execPath, restart, { folder, env })).toMatchObject({ code: 0 });
    },
    stop() {
      child.kill('SIGTERM');
      return ended;
    },
  };
}

/** What an observer has seen of each manager, and all that Limpet has printed. */
export interface Comparison<T> {
  readonly pm2: T;
  readonly limpet: T;
  readonly said: string;
}

/** Starts the app under both managers, and observes each. `variables`: the app's file of variables. */
export async function compare<T>(
  observe: (manager: Manager, name: 'pm2' | 'limpet') => Promise<T>,
  variables = 'SETTING=first',
): Promise<Comparison<T>> {
  const [first, second] = await Promise.all([startManager(pm2, variables), startManager(limpet, variables)]);
  const seen = await Promise.all([observe(first, 'pm2'), observe(second, 'limpet')]);
  await second.stop();
  return { pm2: seen[0], limpet: seen[1], said: second.printed.stdout };
}
