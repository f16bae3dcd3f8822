// What users notice of `limpet deploy`: their latencies during it beside those before it, and how evenly they move.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { app, makeUser, ms, percentile, printTable, startCluster, steadyLoad } from './cluster.mjs';

const overMs = Number(process.env.OVER_MS ?? 30_000);
const nodes = process.env.NODES ?? '2';
const users = Number(process.env.USERS ?? 200);
/** Requests per second. The rate is fixed, and low enough not to saturate the processors before the deploy. */
const rate = Number(process.env.RATE ?? 200);
const warmMs = 5_000;

/** When each user was first seen at a node that is not of `old`, earliest first. */
function movesOf(took, old) {
  const at = new Map();
  for (const { due, ms: lasted, user, node } of took) {
    if (node !== null && !old.has(node) && !at.has(user)) at.set(user, due + lasted);
  }
  return [...at.values()].sort((a, b) => a - b);
}

export async function benchDeploy() {
  const cluster = await startCluster({}, ['--nodes', nodes]);
  const agent = new Agent({ keepAlive: true });
  const people = [];
  for (let at = 0; at < users; at += 1) people.push(await makeUser(cluster.url, agent));
  const old = new Set((await cluster.status()).nodes.map(({ id }) => id));
  let ended = false;
  const loaded = steadyLoad(cluster.url, people, rate, () => ended, agent);
  await sleep(warmMs); // Just started: the compiler is at work.
  const idle = performance.now();
  await sleep(overMs);
  const from = performance.now();
  await cluster.operate('deploy', app, '--over', `${overMs / 1_000}s`);
  const to = performance.now();
  await sleep((2_000 * users) / rate); // Until everybody has been seen where he is now.
  ended = true;
  const { took, failed } = await loaded;
  agent.destroy();
  await cluster.stop();

  const moves = movesOf(took, old);
  const [first, last] = [moves[0], moves.at(-1)];
  const between = (start, end) => took.filter(({ due }) => due >= start && due < end).map((one) => one.ms);
  const row = (name, values) => [
    name,
    `${ms(percentile(values, 0.5))} · ${ms(percentile(values, 0.99))} · ${values.length} requests`,
  ];
  const before = between(idle, from);
  const during = between(from, to);
  const ratio = (values) => (percentile(values, 0.99) / percentile(before, 0.99)).toFixed(2);
  const moving = between(first, last);
  const title = `limpet deploy --over ${overMs / 1_000}s, ${nodes} nodes, ${users} users, ${rate} requests per second`;
  printTable(`${title}: p50 · p99`, [
    row('before', before),
    row('while the new nodes start', between(from, first)),
    row('while the users move', moving),
    ['p99 during all of it / before · while the users move', `${ratio(during)} · ${ratio(moving)}`],
    // A twentieth moves at a time, the last of them a twentieth before the end.
    ['time from the first to the last move / time set', ((last - first) / (0.95 * overMs)).toFixed(2)],
    ['users who moved · failed requests', `${moves.length} · ${failed}`],
  ]);
}
