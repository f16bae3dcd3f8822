// Compares whole stacks that run the same Express app in two processes: the processor time of all their processes, and the workers' memory.
// BEFORE=<a built clone> adds that version of Limpet. USERS, ROUNDS and REQUESTS change the load.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { cpuOf, percentile, startCluster } from '../cluster.mjs';
import { startNginx } from '../proxies/contenders.mjs';
import { startRedis } from '../redis.mjs';
import { createLoad } from '../write-load.mjs';

const file = fileURLToPath(new URL('../session-app.mjs', import.meta.url));
const users = Number(process.env.USERS ?? 1_000);
const rounds = Number(process.env.ROUNDS ?? 5);
const requests = Number(process.env.REQUESTS ?? 6_000);
const [connections, rate, rateMs] = [32, 500, 3_000];
/** Work that follows a response counts too, such as the other workers' reading of the log. */
const afterRoundMs = 150;
const peer = 'nginx, connect-redis, Redis';

/** Each runs one round, and resolves with the number of its requests. */
const loads = {
  '1 write in 10': (load) => load.run(requests, connections, 10),
  'writes only': (load) => load.run(requests, connections, 1),
  [`${rate} a second`]: (load) => load.runAt(rate, rateMs, 10),
};

async function startLimpet(sessions, clone) {
  const bin = clone && join(clone, 'packages/limpet/bin/limpet.js');
  const { url, status, stop } = await startCluster({ SESSIONS: sessions }, ['--nodes', '2'], null, file, bin);
  const { balancers, nodes, supervisor } = await status();
  const workers = nodes.map(({ pid }) => pid);
  return { url, stop, workers, supervisor: supervisor.pid, others: [supervisor, ...balancers].map(({ pid }) => pid) };
}

async function startBehindNginx(redis) {
  const nginx = await startNginx(false, { file, env: { SESSIONS: 'redis', REDIS_URL: redis.url } });
  if (nginx === null) throw new Error('this benchmark needs nginx');
  const workers = nginx.others.map(({ child }) => child.pid);
  return { url: `http://127.0.0.1:${nginx.port}`, stop: nginx.stop, workers, others: [redis.pid, ...nginx.pids] };
}

async function startInCluster(redis) {
  const env = { ...process.env, SESSIONS: 'redis', REDIS_URL: redis.url, PORT: '0' };
  const child = fork(new URL('cluster-app.mjs', import.meta.url), { env });
  const [{ port, workers }] = await once(child, 'message');
  return { url: `http://127.0.0.1:${port}`, stop: () => child.kill(), workers, others: [redis.pid, child.pid] };
}

const residentMb = (pid) => Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))[1]) / 1024;
const sum = (values) => values.reduce((all, value) => all + value, 0);

/** The setups take turns, so that other work on the machine affects all alike. Each round begins with another one. */
async function measure(setups) {
  for (let round = 0; round < 10; round += 1)
    for (const { load } of setups) await load.run(Math.max(3_000, users / 5), connections, 2);
  for (const [name, runRound] of Object.entries(loads)) {
    for (let round = 0; round < rounds; round += 1) {
      for (const setup of [...setups.slice(round % setups.length), ...setups.slice(0, round % setups.length)]) {
        const spent = () => [
          sum([...setup.workers, ...setup.others].map(cpuOf)),
          setup.supervisor && cpuOf(setup.supervisor),
        ];
        const [before, sinceMs] = [spent(), performance.now()];
        const count = await runRound(setup.load);
        await sleep(afterRoundMs);
        const [us, supervisorUs] = spent().map((now, at) => now - before[at]);
        setup.rounds.push({
          name,
          us: us / count,
          supervisorUs,
          ms: performance.now() - sinceMs,
          mb: sum(setup.workers.map(residentMb)),
        });
      }
    }
  }
}

function print(setups) {
  const medianOf = (setup, load, field) =>
    percentile(
      setup.rounds.flatMap((round) => (round.name === load ? round[field] : [])),
      0.5,
    );
  const usual = setups.find(({ name }) => name === peer);
  const cell = (setup, load, field, unit) => {
    const value = medianOf(setup, load, field);
    return `${value.toFixed(0)} ${unit}, ${(value / medianOf(usual, load, field)).toFixed(2)} ×`;
  };
  const names = Object.keys(loads);
  const rows = setups.map((setup) => {
    const paced = setup.rounds.filter(({ name }) => name === names.at(-1));
    const share = sum(paced.map(({ supervisorUs }) => supervisorUs)) / sum(paced.map(({ ms }) => ms)) / 10;
    const costs = names.map((load) => cell(setup, load, 'us', 'µs'));
    return [
      setup.name,
      ...costs,
      cell(setup, 'writes only', 'mb', 'MB'),
      setup.supervisor ? `${share.toFixed(1)} %` : '',
    ];
  });
  console.log(
    `\nNode ${process.version}, ${users} users, medians of ${rounds} rounds. Full load has ${connections} connections.`,
  );
  for (const [name, ...cells] of [['', ...names, "workers' memory", `supervisor at ${rate}`], ...rows])
    console.log(`  ${name.padEnd(36)}${cells.map((text) => text.padStart(19)).join('')}`);
}

export async function benchStack() {
  const redis = await startRedis();
  if (redis === null) throw new Error('this benchmark needs redis-server');
  const starts = {
    'Limpet, unchanged app': () => startLimpet('memory'),
    [peer]: () => startBehindNginx(redis),
    'node:cluster, connect-redis, Redis': () => startInCluster(redis),
    'Limpet, session()': () => startLimpet('limpet'),
    ...(process.env.BEFORE && { 'Limpet before, unchanged app': () => startLimpet('memory', process.env.BEFORE) }),
  };
  const setups = [];
  try {
    for (const [name, start] of Object.entries(starts)) {
      const setup = await start();
      setups.push({ ...setup, name, load: createLoad(setup, users), rounds: [] });
    }
    await measure(setups);
    print(setups);
  } finally {
    for (const { load, stop } of setups) {
      load.close();
      await stop();
    }
    redis.stop();
  }
}
