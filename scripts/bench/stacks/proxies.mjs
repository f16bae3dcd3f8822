// Starts nginx, with round robin, in front of several processes of an app.
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { keptOpen, nginxArguments, nginxFile } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { exchange } from '../cluster.mjs';

const fileAt = (path) => fileURLToPath(new URL(path, import.meta.url));
export const cert = fileAt('../../../test/fixtures/tls/one.cert.pem');
export const key = fileAt('../../../test/fixtures/tls/one.key.pem');
export const tlsFlags = ['--tls-cert', cert, '--tls-key', key];

const message = (child) =>
  new Promise((resolve, reject) => {
    child.once('message', resolve);
    child.once('exit', (code) => reject(new Error(`ended with ${code}`)));
  });

const spawnWords = ([program, ...words], options) => spawn(program, words, options);

/** Each process listens on a Unix socket. */
async function startBackends(folder, { file, env, nodes }, through) {
  const backends = [];
  for (let name = 1; name <= nodes; name += 1) {
    const child = spawnWords([...through, process.execPath, file], {
      env: { ...process.env, ...env, SOCKET: join(folder, `${name}.sock`) },
      stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
    });
    backends.push({ child, address: await message(child) });
  }
  return backends;
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  const { port } = server.address();
  await new Promise((resolve) => server.close(resolve));
  return port;
}

async function listening(port) {
  for (let tries = 0; tries < 200; tries += 1) {
    const isOpen = await new Promise((resolve) => {
      const socket = connect(port, '127.0.0.1', () => resolve(true)).on('error', () => resolve(false));
      socket.once('connect', () => socket.destroy());
    });
    if (isOpen) return;
    await sleep(50);
  }
  throw new Error(`nobody listens on port ${port}`);
}

const agentFor = (tls) => (tls ? new Agent({ rejectUnauthorized: false }) : undefined);

const webSocketLocation = `location = /socket {
  proxy_pass http://nodes; proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
}`;

/** Debian's file has the first three. By itself, it compresses only HTML. */
const siteLines =
  'sendfile on; tcp_nopush on; gzip on; gzip_vary on; gzip_types text/css text/javascript application/javascript application/json;';

/** Gives a file of nginx what Debian's has on a server, such as a process for each core and an access log. Adds HTTP/2, and gzip for scripts. */
export const asSiteServer = (file) =>
  file
    .replace('worker_processes 1', 'worker_processes auto')
    .replace('access_log off;', `access_log access.log; ${siteLines}`)
    .replace(/(listen \S+ ssl);/, '$1 http2;');

/** `perServer`: the parameters of each `server`. */
const nginxConfiguration = (port, backends, tls, { keepAlive = true, perServer = '', isSite = false }) => {
  const servers = backends.map(({ address }) => `server unix:${address} ${perServer};`).join(' ');
  const kept = keepAlive ? `keepalive ${keptOpen}; keepalive_requests 1000000000;` : '';
  const upstreams = `upstream nodes { ${servers} ${kept} }`;
  const file = nginxFile({ port, upstreams, target: 'nodes', tls: tls ? { cert, key } : null });
  // nginx before 1.23.4 offers no TLS 1.3 by itself.
  const whole = file.replace(
    'location / {',
    (pages) => `ssl_protocols TLSv1.3; client_max_body_size 0; ${webSocketLocation} ${pages}`,
  );
  return isSite ? asSiteServer(whole) : whole;
};

/**
 * The result is null if nginx is not installed. `through` is a command that runs nginx and each process of the app. `edit` changes the
 * text of nginx's configuration.
 */
export async function startNginx(tls, app, { through = [], edit = (file) => file, ...settings }) {
  try {
    execFileSync('nginx', ['-v'], { stdio: 'ignore' });
  } catch {
    return null;
  }
  const folder = mkdtempSync(join(tmpdir(), 'limpet-proxies-'));
  const backends = await startBackends(folder, app, through);
  const port = await freePort();
  writeFileSync(join(folder, 'configuration'), edit(nginxConfiguration(port, backends, tls, settings)));
  const child = spawnWords([...through, 'nginx', ...nginxArguments('configuration')], {
    cwd: folder,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  await listening(port);
  // nginx listens before it has started the process that serves.
  await exchange(new URL(`${tls ? 'https' : 'http'}://127.0.0.1:${port}/`), { agent: agentFor(tls) });
  const pids = [child.pid, ...childrenOf(child.pid)];
  return { port, pids, backends, stop: () => stopAll(child, backends, folder) };
}

async function stopAll(proxy, backends, folder) {
  const all = [proxy, ...backends.map(({ child }) => child)];
  await Promise.all(all.map((child) => new Promise((resolve) => child.once('exit', resolve) && child.kill())));
  rmSync(folder, { recursive: true, force: true });
}
