// Every balancer of the comparison, started to do the same: two nodes, one of them for each session cookie, connections kept alive
// on both sides, X-Forwarded-For, no access log, one process or thread.
import { execFileSync, fork, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { keptOpen, nginxArguments, nginxFile } from '../../../packages/limpet/dist/drill/compare/server.js';
import { childrenOf } from '../../../packages/limpet/dist/drill/compare/usage.js';
import { exchange, startCluster } from '../cluster.mjs';

const fileAt = (path) => fileURLToPath(new URL(path, import.meta.url));
const backend = fileAt('backend.mjs');
export const cert = fileAt('../../../test/fixtures/tls/one.cert.pem');
export const key = fileAt('../../../test/fixtures/tls/one.key.pem');
export const tlsFlags = ['--tls-cert', cert, '--tls-key', key];

const message = (child) =>
  new Promise((resolve, reject) => {
    child.once('message', resolve);
    child.once('exit', (code) => reject(new Error(`ended with ${code}`)));
  });

/** The nodes, two by default, on Unix sockets, for those that can; on ports otherwise. */
async function startBackends(folder, onPorts, { file, env, nodes = 2 } = { file: backend, env: {} }) {
  const backends = [];
  for (let name = 1; name <= nodes; name += 1) {
    const place = onPorts ? { PORT: '0' } : { SOCKET: join(folder, `${name}.sock`) };
    const child = fork(file, { env: { ...process.env, ...env, ...place } });
    const address = await message(child);
    backends.push({ child, address: onPorts ? `http://127.0.0.1:${address.port}` : address });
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

/** As a configuration file names a backend. `unix`: what stands before the path of a socket there. */
const placeOf = ({ address }, unix) => (address.startsWith('http:') ? new URL(address).host : `${unix}${address}`);

const webSocketLocation = `location = /socket {
  proxy_pass http://nodes; proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
}`;

/** Gives a file of nginx what Debian's has on a server, which is a process for each core and an access log, and adds HTTP/2. */
export const asSiteServer = (file) =>
  file
    .replace('worker_processes 1', 'worker_processes auto')
    .replace('access_log off', 'access_log access.log')
    .replace(/(listen \S+ ssl);/, '$1 http2;');

/** `perServer`: the parameters of each `server`. */
const nginxConfiguration = (port, backends, tls, settings = {}) => {
  const { isSticky = true, keepAlive = true, perServer = '', isSite = false } = settings;
  const { balance = isSticky ? 'hash $cookie_jsessionid consistent' : '' } = settings;
  const servers = backends.map((one) => `server ${placeOf(one, 'unix:')} ${perServer};`).join(' ');
  const kept = keepAlive ? `keepalive ${keptOpen}; keepalive_requests 1000000000;` : '';
  const upstreams = `upstream nodes { ${balance && `${balance};`} ${servers} ${kept} }`;
  const file = nginxFile({ port, upstreams, target: 'nodes', tls: tls ? { cert, key } : null });
  // nginx before 1.23.4 offers no TLS 1.3 by itself.
  const whole = file.replace('location / {', (pages) => `ssl_protocols TLSv1.3; ${webSocketLocation} ${pages}`);
  return isSite ? asSiteServer(whole) : whole;
};

/** `lines`: further settings of the backend. */
const haproxyFile = (port, backends, tls, { isSticky = true, lines = ['http-reuse always'] } = {}) => `
global
  nbthread 1
  maxconn 8192
defaults
  mode http
  option forwardfor
  timeout connect 5s
  timeout client 60s
  timeout server 60s
frontend clients
  bind 127.0.0.1:${port}${tls ? ' ssl crt both.pem' : ''}
  default_backend nodes
backend nodes
  balance ${isSticky ? 'hash req.cook(JSESSIONID)' : 'roundrobin'}
  hash-type consistent
  ${lines.join('\n  ')}
  ${backends.map((one, at) => `server n${at} ${placeOf(one, 'unix@')} pool-max-conn ${keptOpen}`).join('\n  ')}
`;

/** nginx or HAProxy, in front of `app` or of the comparison's own; null when it is not installed. */
const startServer =
  (command, flags, fileFor) =>
  async ({ tls, external = false, app, settings }) => {
    let version;
    try {
      version = execFileSync(command, ['-v'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
    } catch {
      return null;
    }
    const folder = mkdtempSync(join(tmpdir(), 'limpet-proxies-'));
    const backends = await startBackends(folder, external, app);
    const port = await freePort();
    writeFileSync(join(folder, 'configuration'), fileFor(port, backends, tls, settings));
    writeFileSync(join(folder, 'both.pem'), `${readFileSync(cert)}\n${readFileSync(key)}`, { mode: 0o600 });
    const child = spawn(command, flags, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
    await listening(port);
    // nginx listens before it has started the process that serves.
    await exchange(new URL(`${tls ? 'https' : 'http'}://127.0.0.1:${port}/`), { agent: agentFor(tls) });
    const pids = [child.pid, ...childrenOf(child.pid)];
    return { port, pids, others: backends, version, stop: () => stopAll([child], backends, folder) };
  };

const startLibrary =
  (name, needsPorts) =>
  async ({ tls, external }) => {
    const onPorts = needsPorts || external;
    const folder = mkdtempSync(join(tmpdir(), 'limpet-proxies-'));
    const backends = await startBackends(folder, onPorts);
    const targets = backends.map(({ address }) => (onPorts ? address : { socketPath: address }));
    const env = { PROXY: name, BACKENDS: JSON.stringify(targets), ...(tls && { CERT: cert, KEY: key }) };
    const child = fork(fileAt('node-proxy.mjs'), { env: { ...process.env, ...env } });
    const { port } = await message(child);
    return { port, pids: [child.pid], others: backends, stop: () => stopAll([child], backends, folder) };
  };

async function stopAll(children, backends, folder) {
  const all = [...children, ...backends.map(({ child }) => child)];
  await Promise.all(all.map((child) => new Promise((resolve) => child.once('exit', resolve) && child.kill())));
  rmSync(folder, { recursive: true, force: true });
}

const startLimpet =
  (lane) =>
  async ({ tls, external }) => {
    const folder = mkdtempSync(join(tmpdir(), 'limpet-proxies-'));
    const backends = external ? await startBackends(folder, true) : [];
    const upstreams = external
      ? backends.flatMap(({ address }, at) => ['--upstream', `u${at}=${address}`])
      : ['--nodes', '2'];
    const flags = [...upstreams, '--lane', lane, ...(tls ? tlsFlags : [])];
    const cluster = await startCluster({}, flags, null, external ? null : backend);
    const { balancers, nodes, supervisor } = await cluster.status();
    const { port } = new URL(cluster.url);
    const agent = agentFor(tls);
    let users = 0;
    const signIn = async () => {
      // Without a name of its own, each would be taken for the same new client and sent to the same upstream.
      const headers = { 'user-agent': `user ${users++}` };
      const { set } = await exchange(new URL('/sign-in', cluster.url), { agent, headers });
      return set.split(';')[0];
    };
    const others = [...nodes, supervisor].map(({ pid }) => ({ child: { pid } }));
    const stop = () => cluster.stop().then(() => stopAll([], backends, folder));
    return { port, pids: balancers.map(({ pid }) => pid), others: [...others, ...backends], signIn, stop };
  };

const nginx = startServer('nginx', nginxArguments('configuration'), nginxConfiguration);
export const startNginx = (tls, app, settings) => nginx({ tls, app, settings });

const haproxy = startServer('haproxy', ['-db', '-f', 'configuration'], haproxyFile);
export const startHaproxy = (tls, app, settings) => haproxy({ tls, app, settings });

/** Each gives, with `tls` or without, and with `external` upstreams on TCP ports or not: the port, the processes whose time counts, the others, and how to stop it all. */
export const contenders = {
  'Limpet, fast lane': startLimpet('fast'),
  'Limpet, careful lane': startLimpet('careful'),
  nginx,
  HAProxy: haproxy,
  '@fastify/http-proxy': startLibrary('@fastify/http-proxy', true),
  'http-proxy-3': startLibrary('http-proxy', false),
  'http-proxy': startLibrary('http-proxy-1', false),
  'Node, bytes unread': startLibrary('bytes', false),
};
