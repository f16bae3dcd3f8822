// The slowest click in the five seconds around a kill: Limpet, and nginx with express-session, connect-redis and Redis. Both run the same
// unchanged Express app in four processes, and take turns. The load keeps its rate whatever the responses do, and a wait counts from when the click was due.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import {
  keptOpen,
  missingProgram,
  nginxArguments,
  nginxFile,
  startServer,
  stopProcess,
} from '../../packages/limpet/dist/compare/server.js';
import { exchange, ms, percentile, printTable, startCluster, steadyLoad } from './cluster.mjs';
import { startRedis } from './redis.mjs';

const file = fileURLToPath(new URL('session-app.mjs', import.meta.url));
const nodes = 4;
const sessions = Number(process.env.SESSIONS ?? 5_000);
const kills = Number(process.env.KILLS ?? 5);
/** Clicks per second. One in four writes. */
const rate = Number(process.env.RATE ?? 1_000);
const warmMs = 8_000;
/** Each turn begins with this much load, which is not measured: its side has been idle meanwhile. */
const leadMs = 2_000;
/** The five seconds, in milliseconds from the kill. The new process starts and gets its users after the first half second. */
const periods = {
  'the second before': [-1_000, 0],
  'the death, to 0.5 s': [0, 500],
  'the return, to 4 s': [500, 4_000],
};

async function startLimpet() {
  const cluster = await startCluster({ SESSIONS: 'memory' }, ['--nodes', String(nodes)], null, file);
  const prepareKill = async (at) => {
    const { pid } = (await cluster.whole()).nodes[at];
    return () => process.kill(pid, 'SIGKILL');
  };
  return { name: 'Limpet', url: cluster.url, prepareKill, stop: cluster.stop };
}

/**
 * nginx has its defaults: round robin, and no request for 10 s to a server that has failed. So its restarted process gets its first
 * requests at the start of the next turn, outside the five seconds. A killed process is started again at once, as by pm2.
 */
async function startPeer() {
  const redis = missingProgram('nginx', '-v') === null ? await startRedis() : null;
  if (redis === null) return null;
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}.sock`);
  const nginx = await startServer('nginx', (port, folder) => {
    const servers = names.map((name) => `server unix:${name};`).join(' ');
    const upstreams = `upstream nodes { ${servers} keepalive ${keptOpen}; keepalive_requests 1000000000; }`;
    writeFileSync(join(folder, 'nginx.conf'), nginxFile({ port, upstreams, target: 'nodes' }));
    return nginxArguments('nginx.conf');
  });
  const startApp = (at) => {
    const socket = join(nginx.folder, names[at]);
    rmSync(socket, { force: true });
    return fork(file, { env: { ...process.env, SESSIONS: 'redis', REDIS_URL: redis.url, SOCKET: socket } });
  };
  const apps = names.map((_, at) => startApp(at));
  await Promise.all(apps.map((app) => once(app, 'message')));
  const prepareKill = (at) => async () => {
    await stopProcess(apps[at], 'SIGKILL');
    apps[at] = startApp(at);
  };
  const stop = async () => {
    await Promise.all(apps.map((app) => stopProcess(app, 'SIGKILL')));
    await nginx.stop();
    await redis.stop();
  };
  return { name: 'nginx, connect-redis', url: `http://127.0.0.1:${nginx.port}`, prepareKill, stop };
}

async function signIn({ url }, agent) {
  const users = [];
  const signInMore = async () => {
    while (users.length < sessions) {
      const { set } = await exchange(new URL(url), { method: 'POST', agent });
      users.push({ cookie: set.split(';')[0] });
    }
  };
  await Promise.all(Array.from({ length: 16 }, signInMore));
  return users;
}

/** Runs the load while `during` does. */
async function underLoad({ url, users, agent }, during) {
  let isOver = false;
  const load = steadyLoad(url, users, rate, () => isOver, agent, '/');
  const result = await during().finally(() => {
    isOver = true;
  });
  return { ...(await load), result };
}

/** The slowest click of each period around one kill, and the clicks that failed. */
async function measureKill(side, round) {
  const kill = await side.prepareKill(round % nodes);
  const {
    took,
    failed,
    result: killedAt,
  } = await underLoad(side, async () => {
    await sleep(leadMs + 1_000);
    const at = performance.now();
    await Promise.all([kill(), sleep(4_000)]);
    return at;
  });
  const slowestIn = ([fromMs, toMs]) =>
    Math.max(...took.filter(({ due }) => due >= killedAt + fromMs && due < killedAt + toMs).map((click) => click.ms));
  const calm = took.filter(({ due }) => due >= killedAt - 2_000 && due < killedAt - 100).map((click) => click.ms);
  return { slowest: Object.values(periods).map(slowestIn), calm: percentile(calm, 0.99), failed };
}

export async function benchAfterKill() {
  const sides = [];
  try {
    for (const start of [startLimpet, startPeer]) {
      const started = await start();
      if (started === null) {
        console.log('nginx or redis-server is not on this machine: Limpet alone is measured');
        continue;
      }
      const side = { ...started, agent: new Agent({ keepAlive: true }), rounds: [] };
      sides.push(side);
      side.users = await signIn(side, side.agent);
      await underLoad(side, () => sleep(warmMs));
    }
    for (let round = 0; round < kills; round += 1)
      for (const side of sides) side.rounds.push(await measureKill(side, round));
    print(sides);
  } finally {
    for (const { agent, stop } of sides) {
      agent.destroy();
      await stop();
    }
  }
}

function print(sides) {
  const describe = (values) => `${ms(percentile(values, 0.5))} (${values.map(Math.round).join(' ')})`;
  const slowestOf = ({ rounds }) => rounds.map(({ slowest }) => Math.max(...slowest));
  const rows = sides.flatMap((side) => [
    [side.name, describe(slowestOf(side))],
    ...Object.keys(periods).map((period, at) => [
      `  ${period}`,
      describe(side.rounds.map(({ slowest }) => slowest[at])),
    ]),
    ['  99th percentile of the 2 s before', describe(side.rounds.map(({ calm }) => calm))],
    ['  failed clicks, in all', String(side.rounds.reduce((sum, { failed }) => sum + failed, 0))],
  ]);
  const [own, peer] = sides.map((side) => percentile(slowestOf(side), 0.5));
  if (peer !== undefined) rows.push(['Limpet, of the peer', `${(own / peer).toFixed(2)} ×`]);
  printTable(
    `slowest click in the 5 s around a kill, Node ${process.version}, ${nodes} nodes, ${sessions} users, ${rate} clicks/s: median (each kill)`,
    rows,
  );
}
