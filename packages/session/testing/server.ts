import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { reservePort } from './ports.ts';

/** A real server, of a repository or of an app, on a port of its own and in a temporary folder of its own. */
export interface TestServer {
  readonly port: number;
  readonly pid: number;
  readonly folder: string;
  signal(name: NodeJS.Signals): void;
  /** Restarts the ended server on the same port, without its data. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

/** Whether the program is there. Without it the tests that need it are skipped, which `.ci/run` counts as failed. */
export function hasProgram(name: string): boolean {
  const isThere = spawnSync(name, ['--version'], { stdio: 'ignore' }).error === undefined;
  if (!isThere)
    process.stderr.write(`${name} is not installed: the tests that need it are skipped (apt install ${name})\n`);
  return isThere;
}

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

async function answers(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  const isThere = await once(socket, 'connect').then(
    () => true,
    () => false,
  );
  socket.destroy();
  return isThere;
}

/** `argumentsOf`: its command line for a port and a folder. What it prints is in `output.log` there. */
export async function startServer(
  program: string,
  argumentsOf: (port: number, folder: string) => readonly string[],
): Promise<TestServer> {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-store-'));
  const port = await reservePort();
  let child: ChildProcess | null = null;
  const start = async (): Promise<boolean> => {
    const output = openSync(join(folder, 'output.log'), 'a');
    const started = spawn(program, argumentsOf(port, folder), { stdio: ['ignore', output, output], cwd: folder });
    closeSync(output);
    child = started;
    running.add(started);
    started.once('exit', () => running.delete(started));
    while (started.exitCode === null && started.signalCode === null) {
      if (await answers(port)) return true;
      await sleep(10);
    }
    return false;
  };
  if (!(await start())) {
    const printed = readFileSync(join(folder, 'output.log'), 'utf8').slice(-2_000);
    rmSync(folder, { recursive: true, force: true });
    throw new Error(`${program} does not start; it printed:\n${printed}`);
  }
  const end = async (): Promise<void> => {
    if (child === null || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
  };
  return {
    port,
    folder,
    get pid() {
      return child?.pid ?? 0;
    },
    signal: (name) => void child?.kill(name),
    async restart() {
      await end();
      if (!(await start())) throw new Error(`${program} does not start again on port ${port}`);
    },
    async stop() {
      await end();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

/** Redis without persistence. `more`: further arguments. */
export const startRedis = (more: readonly string[] = []): Promise<TestServer> =>
  startServer('redis-server', (port, folder) => [
    ...['--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', '', '--appendonly', 'no'],
    ...more,
  ]);

/** Redis that accepts only TLS. */
export const startRedisOverTls = (cert: string, key: string, more: readonly string[] = []): Promise<TestServer> =>
  startServer('redis-server', (port, folder) => [
    ...['--port', '0', '--tls-port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', ''],
    ...['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', cert, '--tls-auth-clients', 'no'],
    ...more,
  ]);

export const startMemcached = (more: readonly string[] = []): Promise<TestServer> =>
  startServer('memcached', (port) => [
    '-l',
    '127.0.0.1',
    '-p',
    String(port),
    '-U',
    '0',
    '-u',
    'nobody',
    '-t',
    '1',
    ...more,
  ]);
