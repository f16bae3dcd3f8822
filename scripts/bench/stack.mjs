// Compares two whole stacks: Limpet's balancer and workers, and nginx with two Node processes,
// express-session, connect-redis and a redis-server. The same app, one write to the session per request.
import { fileURLToPath } from 'node:url';
import { printTable, startCluster } from './cluster.mjs';
import { startNginx } from './proxies/contenders.mjs';
import { startRedis } from './redis.mjs';
import { compareWrites, lightLoadText, loadText } from './write-load.mjs';

const file = fileURLToPath(new URL('session-app.mjs', import.meta.url));

async function startLimpet(app) {
  const env = { SESSIONS: 'limpet', APP: app };
  const cluster = await startCluster(env, ['--nodes', '2'], null, file);
  const { balancers, nodes, supervisor } = await cluster.status();
  const pids = [supervisor, ...balancers, ...nodes].map(({ pid }) => pid);
  return { url: cluster.url, pids, stop: cluster.stop };
}

async function startUsual(app, redis) {
  const env = { SESSIONS: 'redis', APP: app, REDIS_URL: redis.url };
  const nginx = await startNginx(false, { file, env });
  if (nginx === null) return null;
  const pids = [redis.pid, ...nginx.pids, ...nginx.others.map(({ child }) => child.pid)];
  return { url: `http://127.0.0.1:${nginx.port}`, pids, stop: nginx.stop };
}

export async function benchStack() {
  const redis = await startRedis();
  const setups = new Map();
  try {
    for (const app of ['express', 'plain']) {
      setups.set(`${app} limpet`, await startLimpet(app));
      const usual = redis && (await startUsual(app, redis));
      if (usual) setups.set(`${app} usual`, usual);
    }
    if (!setups.has('express usual'))
      console.log('nginx or redis-server is not on this machine: Limpet alone is measured');
    const results = await compareWrites(setups);
    print(`processor time of the whole stack per request that writes to its session, ${loadText}`, results, 'us');
    print(`the same in ${lightLoadText}`, results, 'lightUs');
  } finally {
    for (const { stop } of setups.values()) await stop();
    redis?.stop();
  }
}

function print(heading, results, cost) {
  const lines = ['express', 'plain'].flatMap((app) => {
    const [own, usual] = [results.get(`${app} limpet`)[cost], results.get(`${app} usual`)?.[cost]];
    const title = app === 'express' ? 'Express 5' : 'plain node:http';
    const limpet = [`${title}: Limpet`, `${own.toFixed(0)} µs`];
    if (usual === undefined) return [limpet];
    return [
      limpet,
      [`${title}: nginx, express-session, connect-redis, Redis`, `${usual.toFixed(0)} µs`],
      [`${title}: Limpet, of the other stack`, `${(own / usual).toFixed(2)} ×`],
    ];
  });
  printTable(heading, lines);
}
