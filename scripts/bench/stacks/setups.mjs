// The stacks that the benchmarks compare. Each runs session-app.mjs, and has a `url`, a `stop`, and the pids of its `workers`, of the proxy in
// `front`, and of the `others`.
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startCluster } from '../cluster.mjs';
import { startRedis } from '../redis.mjs';
import { startNginx } from './proxies.mjs';

export const ownClone = fileURLToPath(new URL('../../../', import.meta.url));
export const appFile = join(ownClone, 'scripts/bench/session-app.mjs');

/**
 * Copies the build of a clone, with this benchmark's app beside it. Workers run the Limpet that their app would import, so the app's own
 * folder would give them this clone's. The copy is removed when the benchmark ends.
 */
export function copyBuild(clone, file = appFile) {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-build-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  for (const path of ['package.json', 'packages/limpet/bin', 'packages/limpet/bundle', 'packages/dashboard/dist'])
    cpSync(join(clone, path), join(folder, path), { recursive: true });
  cpSync(file, join(folder, 'app.mjs'));
  mkdirSync(join(folder, 'node_modules'));
  for (const name of readdirSync(join(ownClone, 'node_modules')))
    if (name !== 'limpet') symlinkSync(join(ownClone, 'node_modules', name), join(folder, 'node_modules', name));
  return folder;
}

/** `build`: a folder from `copyBuild`. */
export async function startLimpet(env, { build = null, file: own = appFile, nodes = 2, flags = [], through } = {}) {
  const [file, bin] = build === null ? [own] : [join(build, 'app.mjs'), join(build, 'packages/limpet/bin/limpet.js')];
  const cluster = await startCluster(env, ['--nodes', String(nodes), ...flags], null, file, bin, through);
  const status = await cluster.status();
  const pidsOf = (processes) => processes.map(({ pid }) => pid);
  return {
    ...cluster,
    workers: pidsOf(status.nodes),
    front: pidsOf(status.balancers),
    others: [status.supervisor.pid],
  };
}

/** Calls `start` with the variables of a Redis of its own, and counts that Redis among the setup's processes. */
async function withRedis(start, options) {
  const redis = await startRedis(options);
  if (redis === null) throw new Error('this benchmark needs redis-server');
  const setup = await start({ SESSIONS: 'redis', REDIS_URL: redis.url });
  return {
    ...setup,
    others: [redis.pid],
    stop: async () => Promise.all([await setup.stop(), redis.stop()]),
  };
}

/** A proxy with `settings` from settings.mjs. `backends` run with `appEnv`. */
export function startPeer({ appendOnly, ...settings }, { env = {}, file = appFile, nodes = 2, tls = false } = {}) {
  const startProxy = async (redis) => {
    const appEnv = { ...env, ...redis };
    const proxy = await startNginx(tls, { file, env: appEnv, nodes }, settings);
    if (proxy === null) throw new Error('this benchmark needs nginx');
    const { port, stop, pids: front, backends } = proxy;
    const workers = backends.map(({ child }) => child.pid);
    return { url: `${tls ? 'https' : 'http'}://127.0.0.1:${port}`, stop, workers, front, backends, appEnv };
  };
  return withRedis(startProxy, { appendOnly });
}
