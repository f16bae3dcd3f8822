// The processor time that sessions add to each request of one Express 5 app: session() with the session log, unchanged express-session
// whose memory store Limpet adopts, and express-session with connect-redis and a redis-server, side by side in one run. Every request writes.
import { fileURLToPath } from 'node:url';
import { printTable, startCluster } from './cluster.mjs';
import { startRedis } from './redis.mjs';
import { compareWrites, lightLoadText, loadText } from './write-load.mjs';

const app = fileURLToPath(new URL('session-app.mjs', import.meta.url));

/** Both workers and the store are counted, the balancer is not. */
async function start(env, storePids = []) {
  const { url, status, stop } = await startCluster(env, ['--nodes', '2'], null, app);
  const pids = [...(await status()).nodes.map(({ pid }) => pid), ...storePids];
  return { url, pids, stop, hasSessions: env.SESSIONS !== undefined };
}

export async function benchSessions() {
  const redis = await startRedis();
  if (redis === null) console.log('no redis-server on this machine: Limpet alone is measured');
  const setups = new Map();
  try {
    setups.set('none', await start({ SESSIONS: undefined }));
    setups.set('limpet', await start({ SESSIONS: 'limpet' }));
    setups.set('adopted', await start({ SESSIONS: 'memory' }));
    if (redis) setups.set('redis', await start({ SESSIONS: 'redis', REDIS_URL: redis.url }, [redis.pid]));
    const results = await compareWrites(setups);
    print(`processor time per request of an Express app that writes to its session, ${loadText}`, results, 'us');
    print(`the same in ${lightLoadText}`, results, 'lightUs');
  } finally {
    for (const { stop } of setups.values()) await stop();
    redis?.stop();
  }
}

function print(title, results, cost) {
  const added = (name) => results.get(name)[cost] - results.get('none')[cost];
  const us = (value) => `${value.toFixed(0)} µs`;
  const rows = [
    ['without sessions', us(results.get('none')[cost])],
    ['session() and its buddy add', us(added('limpet'))],
    ['unchanged express-session and its buddy add', us(added('adopted'))],
  ];
  if (results.has('redis'))
    rows.push(
      ['express-session, connect-redis and redis-server add', us(added('redis'))],
      ['session() adds, of what connect-redis adds', `${(added('limpet') / added('redis')).toFixed(2)} ×`],
      ['unchanged express-session adds, of the same', `${(added('adopted') / added('redis')).toFixed(2)} ×`],
    );
  printTable(title, rows);
}
