// The latency of all requests in the five seconds after a kill, against the same load in the five seconds before it.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { makeUser, ms, percentile, printTable, startCluster, steadyLoad } from './cluster.mjs';

const sessions = Number(process.env.SESSIONS ?? 20_000);
const rounds = Number(process.env.ROUNDS ?? 6);
/** Requests per second. The rate is fixed, and low enough not to saturate the processors before the kill. */
const rate = Number(process.env.RATE ?? 250);
/** Sessions that the requests go to, in turn: two requests of one session hardly ever meet. */
const users = 400;
const warmMs = 5_000;
const windowMs = 5_000;

async function makeSessions(cluster, agent) {
  const made = [];
  const lane = async () => {
    while (made.length < sessions) made.push(await makeUser(cluster.url, agent));
  };
  await Promise.all(Array.from({ length: 32 }, lane));
  return made;
}

/** Kills a node after a window without faults, and waits for another window. Gives the time of the kill. */
async function killOne(cluster, round) {
  const { nodes } = await cluster.whole();
  await sleep(windowMs);
  const killedAt = performance.now();
  process.kill(nodes[round % nodes.length].pid, 'SIGKILL');
  await sleep(windowMs);
  return killedAt;
}

export async function benchAfterKill() {
  const cluster = await startCluster();
  const agent = new Agent({ keepAlive: true });
  let ended = false;
  try {
    const all = await makeSessions(cluster, agent);
    const some = Array.from({ length: users }, (_, at) => all[Math.floor((at * all.length) / users)]);
    const loaded = steadyLoad(cluster.url, some, rate, () => ended, agent);
    await sleep(warmMs);
    const kills = [];
    for (let round = 0; round < rounds; round += 1) kills.push(await killOne(cluster, round));
    ended = true;
    print(kills, await loaded);
  } finally {
    ended = true;
    agent.destroy();
    await cluster.stop();
  }
}

function print(kills, { took, failed }) {
  const within = (fromMs, toMs) =>
    took.filter(({ due }) => kills.some((at) => due >= at + fromMs && due < at + toMs)).map((one) => one.ms);
  const row = (name, values) => [name, [0.5, 0.99, 1].map((share) => ms(percentile(values, share))).join(' · ')];
  const [before, after] = [within(-windowMs, 0), within(0, windowMs)];
  const interrupted = took.filter(({ method, status }) => method === 'POST' && status === 502).length;
  const steps = [0, 100, 500, 1_000, 2_000, windowMs];
  printTable(`latency of all requests at ${rate}/s, ${sessions} sessions, ${rounds} kills: p50 · p99 · largest`, [
    row('five seconds before a kill', before),
    row('five seconds after a kill', after),
    ...steps.slice(1).map((toMs, at) => row(`  ${steps[at]} to ${toMs} ms`, within(steps[at], toMs))),
    ['p99 after, of p99 before', `${(percentile(after, 0.99) / percentile(before, 0.99)).toFixed(2)} ×`],
    ['writes that ran on the killed node: 502', String(interrupted)],
    ['other failures', String(failed - interrupted)],
  ]);
}
