// Two balancers on one port against one: what a request costs, and how connections are shared, also after one of them was killed.
import { readFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { availableParallelism } from 'node:os';
import { cpuOf, exchange, percentile, printTable, startCluster } from './cluster.mjs';

const rounds = Number(process.env.ROUNDS ?? 5);
const perRound = Number(process.env.REQUESTS ?? 5_000);
const connections = 64;
/** The number of short connections whose distribution is measured. */
const short = 1_000;
/** Throughput says something about the balancers only where they, the nodes and the load have processors of their own. */
const processorsMin = 4;

async function start(balancers) {
  const cluster = await startCluster({}, ['--nodes', '2', '--balancers', String(balancers)]);
  const agent = new Agent({ keepAlive: true, maxSockets: connections });
  return { cluster, agent, costs: [], perSecond: [] };
}

const pidsOf = async ({ cluster }) => (await cluster.whole()).balancers.map(({ pid }) => pid);

async function askAll(cluster, agent, count, atOnce) {
  let left = count;
  const loop = async () => {
    while (left-- > 0) {
      const { status } = await exchange(new URL('/', cluster.url), { agent });
      if (status >= 500) throw new Error(`status ${status}`);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, loop));
}

async function measure(one) {
  const pids = await pidsOf(one);
  const spent = () => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
  const [before, from] = [spent(), performance.now()];
  await askAll(one.cluster, one.agent, perRound, connections);
  one.costs.push((spent() - before) / perRound);
  one.perSecond.push((1_000 * perRound) / (performance.now() - from));
}

/** Nanoseconds that a process's event loop has run. All requests cost the same, so this shows its share of the requests. */
const ranBy = (pid) => Number(readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')[0]);

/** The smaller balancer's share of the short connections, in per cent. */
async function smallerShare(one) {
  const pids = await pidsOf(one);
  const before = pids.map(ranBy);
  await askAll(one.cluster, new Agent({ keepAlive: false }), short, 8);
  const ran = pids.map((pid, at) => ranBy(pid) - before[at]);
  return (100 * Math.min(...ran)) / ran.reduce((sum, ns) => sum + ns, 0);
}

export async function benchBalancers() {
  const [single, pair] = [await start(1), await start(2)];
  const both = [single, pair];
  for (const one of both) await askAll(one.cluster, one.agent, perRound, connections);
  for (let round = 0; round < rounds; round += 1) for (const one of both) await measure(one);
  const share = await smallerShare(pair);
  const [victim] = await pidsOf(pair);
  process.kill(victim, 'SIGKILL');
  const shareAfter = await smallerShare(pair);
  for (const { cluster, agent } of both) {
    agent.destroy();
    await cluster.stop();
  }
  const median = (values) => percentile(values, 0.5);
  const [alone, together] = both.map(({ costs }) => median(costs));
  const processors = availableParallelism();
  const faster = `${(median(pair.perSecond) / median(single.perSecond)).toFixed(2)} times`;
  printTable(`two balancers on one port, ${rounds} rounds of ${perRound} requests, ${processors} processors`, [
    ['processor time per request, one balancer', `${alone.toFixed(0)} µs`],
    ['with two', `${together.toFixed(0)} µs (${(together / alone).toFixed(2)} times)`],
    [`share of the less loaded one in ${short} short connections`, `${share.toFixed(0)} %`],
    ['after a kill and its return', `${shareAfter.toFixed(0)} %`],
    [
      'requests per second, two against one',
      processors < processorsMin ? `not said: that takes ${processorsMin} processors` : faster,
    ],
  ]);
}
