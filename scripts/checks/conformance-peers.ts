import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, createServer } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import httpProxy from 'http-proxy';
import { reservePort } from '../../packages/session/testing/ports.ts';
import { RecordingUpstream } from '../../test/http/rig/recording-upstream.ts';
import { RawClient } from '../../test/http/rig/rig.ts';

/** The proxies that `npm run conformance -- --against` sends its inputs through, each in front of an upstream of its own. */

/** A proxy on loopback, and its upstream. */
export interface Contender {
  readonly name: string;
  readonly port: number;
  readonly upstream: RecordingUpstream;
  readonly close: () => Promise<void>;
}

/** A proxy's port, its upstream, and the only folder that it may write to. */
interface Place {
  readonly port: number;
  readonly socket: string;
  readonly folder: string;
}

interface Installed {
  readonly version: string;
  readonly start: (place: Place) => Promise<() => Promise<void>>;
}

/** A server is given this long to listen, and as long to end before it is killed. */
const serverMs = 10_000;

/** Debian installs servers in folders that are not in every user's PATH. */
const env = { ...process.env, PATH: [process.env.PATH, '/usr/sbin', '/usr/local/sbin'].join(delimiter) };

/** One worker, so that all clients share the upstream connections; nginx needs `Connection ""` to keep them alive. */
const nginxFile = ({ port, socket, folder }: Place): string => `
daemon off;
master_process off;
pid ${folder}/pid;
error_log ${folder}/error.log;
events { worker_connections 512; }
http {
  access_log off;
  client_body_temp_path ${folder}/body;
  proxy_temp_path ${folder}/proxy;
  fastcgi_temp_path ${folder}/fastcgi;
  uwsgi_temp_path ${folder}/uwsgi;
  scgi_temp_path ${folder}/scgi;
  upstream workers {
    server unix:${socket};
    keepalive 16;
  }
  server {
    listen 127.0.0.1:${port};
    server_name localhost;
    location / {
      proxy_pass http://workers;
      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_set_header Host $host;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
    }
  }
}
`;

/** One thread and `http-reuse always`, so that the next user's request reuses an upstream connection. */
const haproxyFile = ({ port, socket }: Place): string => `
global
  nbthread 1
defaults
  mode http
  option forwardfor
  http-reuse always
  timeout connect 5s
  timeout http-request 10s
  timeout client 30s
  timeout server 30s
frontend clients
  bind 127.0.0.1:${port}
  default_backend workers
backend workers
  server worker unix@${socket}
`;

/** Resolves when the port accepts connections, or throws with the server's output. */
async function listening(child: ChildProcess, port: number, said: () => string): Promise<void> {
  for (let waited = 0; waited < serverMs && child.exitCode === null && child.signalCode === null; waited += 50) {
    const client = new RawClient(port);
    const isOpen = await once(client.socket, 'connect').then(
      () => true,
      () => false,
    );
    client.socket.destroy();
    if (isOpen) return;
    await sleep(50);
  }
  child.kill('SIGKILL');
  throw new Error(said().trim() || 'it does not listen');
}

/** Starts a server in the foreground with this configuration, and returns a function that stops it by its pid. */
async function startServer(command: string, args: readonly string[], place: Place, file: string) {
  writeFileSync(join(place.folder, 'configuration'), file);
  const child = spawn(command, args, { env, cwd: place.folder, stdio: ['ignore', 'ignore', 'pipe'] });
  process.once('exit', () => child.kill('SIGKILL'));
  let errors = '';
  child.stderr.on('data', (chunk) => {
    errors += chunk;
  });
  const ended = once(child, 'exit');
  await listening(child, place.port, () => errors);
  return async () => {
    const late = setTimeout(() => child.kill('SIGKILL'), serverMs);
    child.kill('SIGTERM');
    await ended;
    clearTimeout(late);
  };
}

/** The server's version, or null if it is not installed. */
function versionOf(command: string): string | null {
  const { stdout, stderr, error } = spawnSync(command, ['-v'], { env, encoding: 'utf8' });
  return error === undefined ? (/\d+\.\d+[.\d]*/.exec(stdout + stderr)?.[0] ?? 'of an unknown version') : null;
}

function findServer(command: string, args: readonly string[], fileFor: (place: Place) => string): Installed | null {
  const version = versionOf(command);
  if (version === null) return null;
  return { version, start: (place) => startServer(command, args, place, fileFor(place)) };
}

/** http-proxy-3 as its README shows it, with a keep-alive agent. */
async function startHttpProxy({ port, socket }: Place): Promise<() => Promise<void>> {
  const target = { protocol: 'http:', host: 'worker', socketPath: socket };
  const proxy = httpProxy.createProxyServer({ target: target as never, agent: new Agent({ keepAlive: true }) });
  proxy.on('error', () => {});
  const server = createServer((request, response) => {
    proxy.web(request, response, {}, () => {
      if (!response.headersSent) response.writeHead(502);
      response.end();
    });
  });
  server.on('upgrade', (request, client, head) => proxy.ws(request, client, head, {}, () => client.destroy()));
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  return async () => {
    server.close();
    server.closeAllConnections();
  };
}

function findHttpProxy(): Installed {
  const manifest = createRequire(import.meta.url).resolve('http-proxy/package.json');
  return { version: JSON.parse(readFileSync(manifest, 'utf8')).version, start: startHttpProxy };
}

const peers: Readonly<Record<string, () => Installed | null>> = {
  nginx: () => findServer('nginx', ['-p', '.', '-e', 'error.log', '-c', 'configuration'], nginxFile),
  haproxy: () => findServer('haproxy', ['-db', '-f', 'configuration'], haproxyFile),
  'http-proxy-3': findHttpProxy,
};

export const peerNames: readonly string[] = Object.keys(peers);

/** The peer of this name, or why there is none: it is not installed, or does not start. */
export async function startPeer(name: string): Promise<Contender | string> {
  const installed = peers[name]?.() ?? null;
  if (installed === null) return `${name} is not installed`;
  const folder = mkdtempSync(join(tmpdir(), 'limpet-conformance-'));
  const place = { port: await reservePort(), socket: join(folder, 'upstream'), folder };
  const upstream = new RecordingUpstream();
  await upstream.listen(place.socket);
  const clear = () => {
    upstream.close();
    rmSync(folder, { recursive: true, force: true });
  };
  try {
    const end = await installed.start(place);
    const close = () => end().finally(clear);
    return { name: `${name} ${installed.version}`, port: place.port, upstream, close };
  } catch (error) {
    clear();
    return `${name} ${installed.version} does not start: ${(error as Error).message}`;
  }
}
