// What a stack costs while nobody uses it: Limpet, and nginx with express-session, connect-redis and Redis, with the same Express app.
// SESSIONS_COUNT (1000), NODES (4) and IDLE_SECONDS (120) change the setup. Linux only. It takes eight minutes.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { exchange, ms, percentile, printTable, startCluster, usageOf } from '../cluster.mjs';
import { startNginx } from '../proxies/contenders.mjs';
import { startRedis } from '../redis.mjs';

const file = fileURLToPath(new URL('../session-app.mjs', import.meta.url));
const sessions = Number(process.env.SESSIONS_COUNT ?? 1_000);
const nodes = Number(process.env.NODES ?? 4);
const seconds = Number(process.env.IDLE_SECONDS ?? 120);
/**
 * After work, both stacks close unused connections, and V8 shrinks each heap in a few full collections, which it spreads over four
 * minutes. That cost does not last, so it is shown by itself.
 */
const settleMinutes = 5;
/** The first request is timed after so many pauses of this length. */
const [pauses, pauseMs] = [5, 6_000];

async function startLimpet() {
  const cluster = await startCluster({ SESSIONS: 'limpet' }, ['--nodes', String(nodes)], null, file);
  const status = await cluster.status();
  const pids = [status.supervisor, ...status.balancers, ...status.nodes].map(({ pid }) => pid);
  return { url: cluster.url, pids, stop: cluster.stop };
}

/** Null if a program is missing. */
async function startPeer() {
  const redis = await startRedis();
  const nginx = redis && (await startNginx(false, { file, env: { SESSIONS: 'redis', REDIS_URL: redis.url }, nodes }));
  const stop = async () => {
    await nginx?.stop();
    redis?.stop();
  };
  if (!nginx) return stop().then(() => null);
  const pids = [redis.pid, ...nginx.pids, ...nginx.others.map(({ child }) => child.pid)];
  return { url: `http://127.0.0.1:${nginx.port}`, pids, stop };
}

/** Returns the cookie of one of the sessions. */
async function createSessions(url) {
  const agent = new Agent({ keepAlive: true });
  let [left, cookie] = [sessions, ''];
  const create = async () => {
    while (left-- > 0) {
      const { status, set } = await exchange(url, { method: 'POST', agent });
      if (status !== 200) throw new Error(`a session was refused with ${status}`);
      [cookie] = set.split(';');
    }
  };
  await Promise.all(Array.from({ length: 16 }, create));
  agent.destroy();
  return cookie;
}

async function measure({ pids }) {
  const atFirst = usageOf(pids);
  await sleep(60_000 * settleMinutes);
  const settled = usageOf(pids);
  await sleep(1_000 * seconds);
  return {
    settling: describeUsage(atFirst, settled, 60 * settleMinutes),
    lasting: describeUsage(settled, usageOf(pids), seconds),
  };
}

async function timeFirstRequest({ url }, cookie) {
  const firstMs = [];
  for (let pause = 0; pause < pauses; pause += 1) {
    if (pause > 0) await sleep(pauseMs);
    const began = performance.now();
    const { text } = await exchange(url, { cookie, agent: false });
    firstMs.push(performance.now() - began);
    if (JSON.parse(text).count !== 1) throw new Error('the session is gone after the pause');
  }
  return percentile(firstMs, 0.5);
}

function describeUsage(before, after, forSeconds) {
  const percent = ((after.cpuMs - before.cpuMs) / forSeconds / 10).toFixed(2);
  return `${percent} % of a core · ${((after.wakeUps - before.wakeUps) / forSeconds).toFixed(1)} wake-ups/s`;
}

export async function benchIdle() {
  const stacks = new Map();
  try {
    stacks.set('Limpet', await startLimpet());
    const peer = await startPeer();
    if (peer) stacks.set('nginx, express-session, connect-redis, Redis', peer);
    else console.log('nginx or redis-server is not on this machine: Limpet alone is measured');
    const cookies = await Promise.all([...stacks.values()].map(({ url }) => createSessions(url)));
    const results = await Promise.all([...stacks.values()].map(measure));
    for (const [at, stack] of [...stacks.values()].entries())
      results[at].lasting += ` · first request ${ms(await timeFirstRequest(stack, cookies[at]))}`;
    const rows = (part) => [...stacks.keys()].map((name, at) => [name, results[at][part]]);
    const setup = `${nodes} nodes, ${sessions} sessions`;
    printTable(
      `all processes in the first ${settleMinutes} minutes after the last request, ${setup}`,
      rows('settling'),
    );
    printTable(`in the next ${seconds} s`, rows('lasting'));
  } finally {
    for (const { stop } of stacks.values()) await stop();
  }
}
