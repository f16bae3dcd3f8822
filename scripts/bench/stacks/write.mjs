// Compares stacks that run the same Express app in two processes, by the processor time of a write and by the workers' memory.
// BEFORE=<a built clone> adds that version of Limpet. USERS, ROUNDS and REQUESTS change the load.
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, percentile, residentMb } from '../cluster.mjs';
import { limitFlags, peerSettings } from '../settings.mjs';
import { createLoad } from '../write-load.mjs';
import { copyBuild, startLimpet, startPeer } from './setups.mjs';

const users = Number(process.env.USERS ?? 1_000);
const rounds = Number(process.env.ROUNDS ?? 5);
const requests = Number(process.env.REQUESTS ?? 6_000);
const connections = 32;
/** Work that follows a response counts too, such as the other workers' reading of the log. */
const afterRoundMs = 150;

/** The peer that needs the least CPU time. */
const peer = 'nginx+keepalive';

const sum = (values) => values.reduce((all, value) => all + value, 0);

/** Begins to count the setup's processor time. The result gives the costs of one of `count` requests since then. */
function startCounting(setup) {
  const spent = () => [setup.workers, setup.front, setup.others].map((pids) => sum(pids.map(cpuOf)));
  const before = spent();
  return (count) => {
    const [workers, front, others] = spent().map((us, at) => (us - before[at]) / count);
    return { workers, front, others, all: workers + front + others, mb: sum(setup.workers.map(residentMb)) };
  };
}

/** Resolves with the costs of one request of the round. */
async function measureRound(setup) {
  const costsOf = startCounting(setup);
  const count = await setup.load.run(requests, connections, 1);
  await sleep(afterRoundMs);
  return costsOf(count);
}

/** The setups take turns, so that other work on the machine affects all alike. Each round begins with another one. */
async function measure(setups) {
  for (let round = 0; round < 10; round += 1)
    for (const { load } of setups) await load.run(Math.max(3_000, users / 5), connections, 2);
  const results = new Map(setups.map((setup) => [setup.name, []]));
  for (let round = 0; round < rounds; round += 1) {
    for (const setup of [...setups.slice(round % setups.length), ...setups.slice(0, round % setups.length)]) {
      results.get(setup.name).push(await measureRound(setup));
    }
  }
  print(results);
}

function print(results) {
  const medianOf = (name, field) =>
    percentile(
      results.get(name).map((round) => round[field]),
      0.5,
    );
  const compareWithPeer = (name) => {
    const ratios = results.get(name).map(({ all }, round) => all / results.get(peer)[round].all);
    const [median, least, most] = [percentile(ratios, 0.5), Math.min(...ratios), Math.max(...ratios)];
    return `  ${median.toFixed(2)} (${least.toFixed(2)} to ${most.toFixed(2)})`;
  };
  const rows = [...results.keys()].map((name) => [
    name,
    ...['workers', 'front', 'others', 'all'].map((field) => `${medianOf(name, field).toFixed(0)} µs`),
    `${medianOf(name, 'mb').toFixed(0)} MB`,
    compareWithPeer(name),
  ]);
  console.log(`\nfull load, writes only: Node ${process.version}, ${users} users, medians of ${rounds} rounds`);
  const head = ['', 'workers', 'in front', 'others', 'all', 'memory', `× ${peer}`.padStart(21)];
  for (const [name, ...cells] of [head, ...rows])
    console.log(`  ${name.padEnd(44)}${cells.map((text) => text.padStart(12)).join('')}`);
}

/** `starts`: the function that starts each setup, by its name. */
async function compare(starts) {
  const setups = [];
  try {
    for (const [name, start] of Object.entries(starts)) {
      const setup = { name, ...(await start()) };
      setups.push({ ...setup, load: createLoad(setup, users) });
    }
    await measure(setups);
  } finally {
    for (const { load, stop } of setups) {
      load.close();
      await stop();
    }
  }
}

/** The writes of an unchanged app that does nothing but use its session. With APP=cart, each also changes an object. */
export function benchWrite() {
  const env = { APP: process.env.APP ?? '' };
  const unchanged = { ...env, SESSIONS: 'memory' };
  return compare({
    Limpet: () => startLimpet(unchanged, { flags: limitFlags }),
    // An earlier version may lack the limit's options.
    ...(process.env.BEFORE && {
      'Limpet before': () => startLimpet(unchanged, { build: copyBuild(process.env.BEFORE) }),
    }),
    [peer]: () => startPeer(peerSettings[peer], { env }),
  });
}
