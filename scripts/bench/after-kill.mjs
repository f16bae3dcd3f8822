// The slowest click in the 15 s after a kill: Limpet, and nginx with express-session, connect-redis and Redis. Both run the same unchanged
// Express app in four processes, and take turns. The load keeps its rate whatever the responses do, and a wait counts from when the click was
// due. BEFORE=<a built clone> adds that version of Limpet. KILLS, USERS and SHARES change the load.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  keptOpen,
  missingProgram,
  nginxArguments,
  nginxFile,
  startServer,
  stopProcess,
} from '../../packages/limpet/dist/compare/server.js';
import { exchange, ms, percentile, printTable, steadyLoad } from './cluster.mjs';
import { startRedis } from './redis.mjs';
import { copyBuild, appFile as file, startLimpet } from './stacks/setups.mjs';

const nodes = 4;
const sessions = Number(process.env.USERS ?? 5_000);
const kills = Number(process.env.KILLS ?? 5);
/** The loads, as shares of what the slowest side can serve. All sides get the same rate, and one click in four is a POST that writes. */
const shares = (process.env.SHARES ?? '0.5,0.8').split(',').map(Number);
const [warmMs, capacityMs] = [10_000, 3_000];
/** Each turn begins with this much load before the kill: its side has been idle meanwhile. */
const leadMs = 3_000;
/** In milliseconds from the kill. nginx sends nothing to a failed process for 10 s, so its cold start is in the last period. */
const periods = { 'the death, to 0.5 s': [0, 500], 'to 5 s': [500, 5_000], 'to 15 s': [5_000, 15_000] };

async function startOwn(name, build) {
  const cluster = await startLimpet({ SESSIONS: 'memory' }, { build, nodes });
  const prepareKill = async (at) => {
    const { pid } = (await cluster.whole()).nodes[at];
    return () => process.kill(pid, 'SIGKILL');
  };
  return { name, url: cluster.url, prepareKill, stop: cluster.stop };
}

/** nginx has its defaults, with round robin. A killed process is started again at once, as by pm2. */
async function startPeer() {
  const redis = missingProgram('nginx', '-v') === null ? await startRedis() : null;
  if (redis === null) throw new Error('this benchmark needs nginx and redis-server');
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

/** Clicks a second, when 32 clients each click again at once. */
async function measureCapacity({ url, users, agent }, forMs) {
  const [target, endsAt] = [new URL(url), performance.now() + forMs];
  let clicks = 0;
  const clickOn = async () => {
    for (; performance.now() < endsAt; clicks += 1)
      await exchange(target, {
        method: clicks % 4 === 0 ? 'POST' : 'GET',
        cookie: users[clicks % users.length].cookie,
        agent,
      });
  };
  await Promise.all(Array.from({ length: 32 }, clickOn));
  return (1_000 * clicks) / forMs;
}

/** The slowest click of each period after one kill, and the clicks that failed. */
async function measureKill({ url, users, agent, prepareKill }, rate, round) {
  const kill = await prepareKill(round % nodes);
  let isOver = false;
  const load = steadyLoad(url, users, rate, () => isOver, agent, '/');
  await sleep(leadMs);
  const killedAt = performance.now();
  await Promise.all([kill(), sleep(15_000)]);
  isOver = true;
  const { took, failed } = await load;
  const within = (fromMs, toMs) =>
    took.filter(({ due }) => due >= killedAt + fromMs && due < killedAt + toMs).map((click) => click.ms);
  const slowest = Object.values(periods).map((period) => percentile(within(...period), 1));
  return { slowest, calm: percentile(within(-2_000, -100), 0.99), failed };
}

export async function benchAfterKill() {
  const { BEFORE } = process.env;
  const starts = [
    () => startOwn('Limpet', null),
    ...(BEFORE ? [() => startOwn('Limpet before', copyBuild(BEFORE))] : []),
    startPeer,
  ];
  const sides = [];
  try {
    for (const start of starts) {
      const side = { ...(await start()), agent: new Agent({ keepAlive: true }) };
      sides.push(side);
      side.users = await signIn(side, side.agent);
      await measureCapacity(side, warmMs);
      side.capacity = await measureCapacity(side, capacityMs);
    }
    for (const share of shares) {
      const rate = Math.round(share * Math.min(...sides.map(({ capacity }) => capacity)));
      const results = sides.map(({ name, capacity }) => ({ name, capacity, rounds: [] }));
      for (let round = 0; round < kills; round += 1)
        for (const [at, side] of sides.entries()) results[at].rounds.push(await measureKill(side, rate, round));
      print(results, `${rate} clicks/s, ${share} of the capacity`);
    }
  } finally {
    for (const { agent, stop } of sides) {
      agent.destroy();
      await stop();
    }
  }
}

function print(sides, load) {
  const describe = (values) => `${ms(percentile(values, 0.5))} (${values.map(Math.round).join(' ')})`;
  const slowestOf = ({ rounds }) => rounds.map(({ slowest }) => Math.max(...slowest));
  const rows = sides.flatMap((side) => [
    [side.name, describe(slowestOf(side))],
    ...Object.keys(periods).map((period, at) => [
      `  ${period}`,
      describe(side.rounds.map(({ slowest }) => slowest[at])),
    ]),
    ['  99th percentile of the 2 s before', describe(side.rounds.map(({ calm }) => calm))],
    ['  capacity', `${side.capacity.toFixed(0)} clicks/s`],
    ['  failed clicks, in all', String(side.rounds.reduce((sum, { failed }) => sum + failed, 0))],
  ]);
  const [own, peer] = [sides[0], sides.at(-1)].map((side) => percentile(slowestOf(side), 0.5));
  rows.push(['Limpet, of the peer', `${(own / peer).toFixed(2)} ×`]);
  printTable(
    `slowest click in the 15 s after a kill, Node ${process.version}, ${nodes} nodes, ${sessions} users, ${load}: median (each kill)`,
    rows,
  );
}
