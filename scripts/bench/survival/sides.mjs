// The four ways to run app.mjs. Each is made for a port and a folder, and has `start`, `deploy` and `stop`. A `start` after a `stop` finds what
// that has left in the folder. All programs run in the foreground, so that Ctrl-C ends them too.
import { execFile, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { nginxArguments, nginxFile, stopProcess } from '../../../packages/limpet/dist/compare/server.js';
import { childrenOf } from '../../../packages/limpet/dist/compare/usage.js';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { waitUntil } from '../../../test/support/wait-until.ts';
import { exchange, startCluster } from '../cluster.mjs';
import { install } from '../peers/packages.mjs';

const run = promisify(execFile);
const app = fileURLToPath(new URL('app.mjs', import.meta.url));
const processes = 4;

/** Waits until the app responds on that port, and returns the id of the process that has responded. */
export function findServing(port) {
  // pm2 neither answers nor closes a connection that it was handing to a process when that was killed.
  const ask = () => exchange(`http://127.0.0.1:${port}/`, { agent: false, signal: AbortSignal.timeout(2_000) });
  return waitUntil(async () => JSON.parse((await ask()).text).pid, { what: `the app on port ${port}` });
}

function makeLimpet(port, folder) {
  let cluster = null;
  return {
    async start() {
      const flags = ['--nodes', String(processes), '--port', String(port)];
      cluster = await startCluster({ NODE_ENV: 'production' }, flags, folder, app);
    },
    deploy: () => cluster.command('deploy', app, '--over', '10s'),
    stop: () => cluster?.stop(),
  };
}

/** `apps`: what differs between the entries of its ecosystem file. */
function makePm2(folder, apps) {
  const bin = join(install('pm2'), 'bin');
  // Without these, pm2 would ask its makers' server for the newest version.
  const offline = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true' };
  const options = { cwd: folder, env: { ...process.env, ...offline, PM2_HOME: folder, NODE_ENV: 'production' } };
  const graceful = { script: app, wait_ready: true, listen_timeout: 10_000, kill_timeout: 3_000 };
  writeFileSync(join(folder, 'apps.json'), JSON.stringify({ apps: apps.map((one) => ({ ...graceful, ...one })) }));
  let runtime = null;
  return {
    start() {
      runtime = spawn(process.execPath, [join(bin, 'pm2-runtime'), 'apps.json'], { ...options, stdio: 'ignore' });
    },
    command: (...words) => run(process.execPath, [join(bin, 'pm2'), ...words], options),
    stop: () => runtime && stopProcess(runtime, 'SIGINT'),
  };
}

/** pm2's cluster mode, in which its instances share one port and `pm2 reload` has no break. */
function makePm2Cluster(port, folder, instances, env = {}) {
  const pm2 = makePm2(folder, [{ name: 'app', exec_mode: 'cluster', instances, env: { PORT: port, ...env } }]);
  return {
    async start() {
      pm2.start();
      // pm2 starts its instances one after the other, and an event must find them all.
      const serving = new Set();
      await waitUntil(async () => serving.add(await findServing(port)).size >= instances, { what: "pm2's instances" });
    },
    deploy: () => pm2.command('reload', 'app'),
    stop: pm2.stop,
  };
}

/** With its default persistence, which saves a snapshot at SIGTERM. */
function makeRedis(port, folder) {
  const ping = () => run('redis-cli', ['-h', '127.0.0.1', '-p', String(port), 'ping']);
  let server = null;
  return {
    async start() {
      const flags = ['--bind', '127.0.0.1', '--port', String(port), '--dir', folder];
      server = spawn('redis-server', flags, { stdio: 'ignore' });
      await waitUntil(async () => (await ping()).stdout.startsWith('PONG'), { what: 'Redis' });
    },
    stop: () => server && stopProcess(server, 'SIGTERM'),
  };
}

async function makePm2WithRedis(port, folder) {
  const redisPort = await reservePort();
  const redis = makeRedis(redisPort, folder);
  const pm2 = makePm2Cluster(port, folder, processes, { REDIS_URL: `redis://127.0.0.1:${redisPort}` });
  return {
    async start() {
      for (const part of [redis, pm2]) await part.start();
    },
    deploy: pm2.deploy,
    async stop() {
      for (const part of [pm2, redis]) await part.stop();
    },
  };
}

/** Round robin, with the default `proxy_next_upstream`. */
function makeNginx(port, folder, appPorts) {
  const configure = (downPort) => {
    const servers = appPorts.map((one) => `server 127.0.0.1:${one}${one === downPort ? ' down' : ''};`).join(' ');
    // Node closes an idle connection after 5 s, so nginx must give it up before.
    const upstreams = `upstream nodes { ${servers} keepalive 64; keepalive_timeout 4s; }`;
    writeFileSync(join(folder, 'nginx.conf'), nginxFile({ port, upstreams, target: 'nodes' }));
  };
  let master = null;
  return {
    async start() {
      configure(null);
      master = spawn('nginx', nginxArguments('nginx.conf'), { cwd: folder, stdio: 'ignore' });
      await findServing(port);
    },
    /** Resolves when no request is left at the process on `downPort`. With null, all processes serve. */
    async reload(downPort) {
      const [oldWorker] = childrenOf(master.pid);
      configure(downPort);
      master.kill('SIGHUP');
      await waitUntil(() => !childrenOf(master.pid).includes(oldWorker), { what: "the end of nginx's old worker" });
    },
    stop: () => master && stopProcess(master, 'SIGQUIT'),
  };
}

/** pm2 keeps the processes running, each on a port of its own, so that nginx can try another one. */
async function makePeer(port, folder) {
  const redisPort = await reservePort(1 + processes);
  const appPorts = Array.from({ length: processes }, (_, at) => redisPort + 1 + at);
  const REDIS_URL = `redis://127.0.0.1:${redisPort}`;
  const apps = appPorts.map((PORT) => ({ name: `app-${PORT}`, env: { PORT, REDIS_URL } }));
  const [redis, pm2, nginx] = [makeRedis(redisPort, folder), makePm2(folder, apps), makeNginx(port, folder, appPorts)];
  return {
    async start() {
      await redis.start();
      pm2.start();
      // One process is enough to serve, so the site is down no longer than it has to be.
      await Promise.any(appPorts.map(findServing));
      await nginx.start();
      await Promise.all(appPorts.map(findServing));
    },
    async deploy() {
      for (const appPort of appPorts) {
        await nginx.reload(appPort);
        await pm2.command('restart', `app-${appPort}`);
        await findServing(appPort);
      }
      await nginx.reload(null);
    },
    async stop() {
      for (const part of [nginx, pm2, redis]) await part.stop();
    },
  };
}

export const sides = {
  Limpet: makeLimpet,
  // One instance, because several would not share their sessions.
  pm2: (port, folder) => makePm2Cluster(port, folder, 1),
  'pm2-redis': makePm2WithRedis,
  nginx: makePeer,
};
