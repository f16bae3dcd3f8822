// The four ways to run app.mjs. Each is made for a port and a folder, and has `start`, `deploy`, `stop` and the `pids` of its programs.
// A `start` finds what the last run has left in the folder. `deploy` takes the file of a version, and resolves with false after a rollback.
// All programs run in the foreground, so that Ctrl-C ends them too.
import { execFile, spawn } from 'node:child_process';
import { renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { formatCommand } from '../../../packages/cli-base/dist/line/shell-line.js';
import { nginxArguments, nginxFile, stopProcess } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { waitUntil } from '../../../test/support/wait-until.ts';
import { startCluster } from '../cluster.mjs';
import { limitFlags, nginxLimit } from '../settings.mjs';
import { install } from './packages.mjs';
import { askOnce, passesSmokeTest, smokeTestFile } from './smoke-test.mjs';

const run = promisify(execFile);
export const [app, throwingApp, failingApp, failingCheckoutApp] = [
  'app.mjs',
  'throwing-app.mjs',
  'failing-app.mjs',
  'failing-checkout-app.mjs',
].map((name) => fileURLToPath(new URL(name, import.meta.url)));
const processes = 4;

const urlOf = (port) => `http://127.0.0.1:${port}`;

/** Waits until the app responds on that port, and returns the id of the process that has responded. */
export function findServing(port) {
  return waitUntil(async () => JSON.parse((await askOnce(urlOf(port))).text).pid, { what: `the app on port ${port}` });
}

/** pm2 runs the version to which this link points. Returns the link. */
function linkVersion(folder, file) {
  const link = join(folder, 'current.mjs');
  symlinkSync(file, `${link}.new`);
  renameSync(`${link}.new`, link);
  return link;
}

/**
 * The deploy script of the sides with pm2, which has no rollback of its own: it ends an old process after `listen_timeout`, even if the new one
 * is not ready. `replace` restarts one of the `targets`, and resolves with the result of its smoke test.
 */
async function deployInTurn(folder, file, targets, replace) {
  linkVersion(folder, file);
  const replaced = [];
  for (const target of targets) {
    replaced.unshift(target);
    if (await replace(target, { isRollback: false })) continue;
    linkVersion(folder, app);
    for (const one of replaced) await replace(one, { isRollback: true });
    return false;
  }
  return true;
}

function makeLimpet(port, folder) {
  const hasDefaults = Boolean(process.env.DEFAULTS);
  const test = hasDefaults ? [] : ['--test', formatCommand([process.execPath, smokeTestFile])];
  let cluster = null;
  return {
    async start() {
      const flags = ['--nodes', String(processes), '--port', String(port), ...(hasDefaults ? [] : limitFlags)];
      cluster = await startCluster({ NODE_ENV: 'production' }, flags, folder, app);
    },
    deploy: (file) =>
      cluster.command('deploy', file, ...test).then(
        () => true,
        (error) => (error.code === 1 ? false : Promise.reject(error)),
      ),
    pids: () => [cluster.pid],
    stop: () => cluster?.stop(),
  };
}

/** `apps`: what differs between the entries of its ecosystem file. */
function makePm2(folder, apps) {
  const bin = join(install('pm2'), 'bin');
  // Without these, pm2 would ask its makers' server for the newest version.
  const offline = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true' };
  const options = { cwd: folder, env: { ...process.env, ...offline, PM2_HOME: folder, NODE_ENV: 'production' } };
  const graceful = { script: linkVersion(folder, app), wait_ready: true, listen_timeout: 10_000, kill_timeout: 3_000 };
  writeFileSync(join(folder, 'apps.json'), JSON.stringify({ apps: apps.map((one) => ({ ...graceful, ...one })) }));
  let runtime = null;
  return {
    start() {
      // Like pm2's daemon, it must go on while no process of the app runs.
      const words = [join(bin, 'pm2-runtime'), '--no-auto-exit', 'apps.json'];
      runtime = spawn(process.execPath, words, { ...options, stdio: 'ignore' });
    },
    command: (...words) => run(process.execPath, [join(bin, 'pm2'), ...words], options),
    pids: () => [runtime.pid],
    stop: () => runtime && stopProcess(runtime, 'SIGINT'),
  };
}

/** pm2's cluster mode, in which its instances share one port and `pm2 reload` has no break. */
function makePm2Cluster(port, folder, instances, env = {}) {
  // Each instance has a name, because `pm2 reload <id>` misses the ready message and waits for all of `listen_timeout`.
  const names = Array.from({ length: instances }, (_, at) => `app-${at}`);
  const apps = names.map((name) => ({ name, exec_mode: 'cluster', instances: 1, env: { PORT: port, ...env } }));
  const pm2 = makePm2(folder, apps);
  const replace = async (name, { isRollback }) => {
    // A reload would let the broken process serve until its successor is ready.
    await pm2.command(isRollback ? 'restart' : 'reload', name);
    return passesSmokeTest(urlOf(port), instances);
  };
  return {
    async start() {
      pm2.start();
      // pm2 starts two instances at a time, and an event must find them all.
      const serving = new Set();
      await waitUntil(async () => serving.add(await findServing(port)).size >= instances, { what: "pm2's instances" });
    },
    deploy: (file) => deployInTurn(folder, file, names, replace),
    pids: pm2.pids,
    stop: pm2.stop,
  };
}

/** With the append-only file. The default snapshots alone would lose the latest changes in a kill. */
function makeRedis(port, folder) {
  const ping = () => run('redis-cli', ['-h', '127.0.0.1', '-p', String(port), 'ping']);
  let server = null;
  return {
    async start() {
      const flags = ['--bind', '127.0.0.1', '--port', String(port), '--dir', folder, '--appendonly', 'yes'];
      server = spawn('redis-server', flags, { stdio: 'ignore' });
      await waitUntil(async () => (await ping()).stdout.startsWith('PONG'), { what: 'Redis' });
    },
    pids: () => [server.pid],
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
    pids: () => [pm2, redis].flatMap((part) => part.pids()),
    async stop() {
      for (const part of [pm2, redis]) await part.stop();
    },
  };
}

/** Round robin, with the default `proxy_next_upstream`. */
function makeNginx(port, folder, appPorts) {
  const configure = (downPort) => {
    const servers = appPorts
      .map((one) => `server 127.0.0.1:${one} ${nginxLimit}${one === downPort ? ' down' : ''};`)
      .join(' ');
    const upstreams = `upstream nodes { ${servers} }`;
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
    pids: () => [master.pid],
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
  // A process gets no user's request until it has passed the test.
  const replace = async (appPort) => {
    await nginx.reload(appPort);
    await pm2.command('restart', `app-${appPort}`);
    return passesSmokeTest(urlOf(appPort), 1);
  };
  return {
    async start() {
      await redis.start();
      pm2.start();
      // One process is enough to serve, so the site is down no longer than it has to be.
      await Promise.any(appPorts.map(findServing));
      await nginx.start();
      await Promise.all(appPorts.map(findServing));
    },
    async deploy(file) {
      const isDeployed = await deployInTurn(folder, file, appPorts, replace);
      await Promise.all(appPorts.map(findServing));
      await nginx.reload(null);
      return isDeployed;
    },
    pids: () => [nginx, pm2, redis].flatMap((part) => part.pids()),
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
