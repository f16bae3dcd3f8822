import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LimpetError } from '@limpet/core';
import { accepts, findFreePort } from '@limpet/system';
import { waitUntil } from '../closed-loop.ts';

/** A store or proxy process. Its temporary folder is removed when it stops. */
export interface AuxiliaryServer {
  readonly port: number;
  readonly pid: number;
  readonly folder: string;
  stop(): Promise<void>;
}

/** Time limit for the server to start listening. */
const listensMs = 10_000;

/** Returns a message if the program is not installed, else null. */
export const missingProgram = (program: string, versionFlag = '--version'): string | null =>
  spawnSync(program, [versionFlag], { stdio: 'ignore' }).error === undefined
    ? null
    : `${program} is not installed, or not in PATH`;

/** Starts `program` on a free port of the loopback address. `argumentsOf` may write into the folder. Rejects with LIMPET_DRILL. */
export async function startServer(
  program: string,
  argumentsOf: (port: number, folder: string) => readonly string[],
): Promise<AuxiliaryServer> {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-compare-'));
  const port = await findFreePort();
  // Ctrl-C must reach only the comparison, which then stops the server.
  const child = spawn(program, argumentsOf(port, folder), { cwd: folder, stdio: 'ignore', detached: true });
  const stop = async (): Promise<void> => {
    await stopProcess(child, 'SIGTERM');
    rmSync(folder, { recursive: true, force: true });
  };
  const hasEnded = (): boolean => child.exitCode !== null;
  if ((await waitUntil(() => hasEnded() || accepts({ host: '127.0.0.1', port }), listensMs)) && !hasEnded())
    return { port, pid: child.pid ?? 0, folder, stop };
  await stop();
  throw new LimpetError('LIMPET_DRILL', { why: `${program} does not listen on port ${port}` });
}

/** Sends the signal and waits for the end. */
export async function stopProcess(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, 'exit');
  child.kill(signal);
  await ended;
}

/** The Unix socket of a Redis from `startRedis`. */
export const redisSocket = ({ folder }: AuxiliaryServer): string => join(folder, 'redis.sock');

/** A Redis that keeps nothing on disk. */
export const startRedis = (): Promise<AuxiliaryServer> =>
  startServer('redis-server', (port, folder) => [
    ...['--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', '', '--appendonly', 'no'],
    ...['--unixsocket', join(folder, 'redis.sock')],
  ]);

export const startMemcached = (): Promise<AuxiliaryServer> =>
  startServer('memcached', (port) => ['-l', '127.0.0.1', '-p', String(port), '-U', '0', '-u', 'nobody', '-t', '1']);

export interface NginxPlan {
  readonly port: number;
  /** `map` and `upstream` blocks. */
  readonly upstreams: string;
  /** The name of an upstream, or the variable that holds it. */
  readonly target: string;
  readonly tls?: { readonly cert: string; readonly key: string } | null;
}

/** Keep-alive connections from nginx to the nodes, enough for a thousand clients. */
export const keptOpen = 1_024;

/** Configures one worker process, no access log and keep-alive on both sides. nginx writes only to its own folder. */
export const nginxFile = ({ port, upstreams, target, tls = null }: NginxPlan): string => `
${process.getuid?.() === 0 ? 'user root; ' : ''}daemon off; worker_processes 1; pid pid; error_log error.log;
events { worker_connections 8192; }
http {
  access_log off; keepalive_requests 1000000000; client_body_buffer_size 16k;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  ${upstreams}
  server {
    listen 127.0.0.1:${port}${tls === null ? '' : ' ssl'};
    ${tls === null ? '' : `ssl_certificate ${tls.cert}; ssl_certificate_key ${tls.key};`}
    location / {
      proxy_pass http://${target}; proxy_http_version 1.1;
      proxy_set_header Connection ""; proxy_set_header Host $host; proxy_set_header X-Forwarded-For $remote_addr;
    }
  }
}`;

/** nginx must be started in the folder of the file. */
export const nginxArguments = (file: string): readonly string[] => ['-p', '.', '-e', 'error.log', '-c', file];
