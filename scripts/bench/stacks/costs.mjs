// Compares stacks that run the same unchanged Express app in two processes, by their processor time and by the workers' memory.
// BEFORE=<a built clone> adds that version of Limpet, and ROUNDS changes the number of rounds.
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, percentile, residentMb } from '../cluster.mjs';
import { createLoad } from '../write-load.mjs';
import { copyBuild, startLimpet, startPeer } from './setups.mjs';

export const rounds = Number(process.env.ROUNDS ?? 5);
/** Work that follows a response counts too, such as the other workers' reading of the log. */
const afterRoundMs = 150;
const peer = 'nginx with Redis';

const sum = (values) => values.reduce((all, value) => all + value, 0);

/** Resolves with the costs of one request of the round. `runRound` resolves with the number of its requests. */
export async function measureRound(setup, runRound) {
  const spent = () => [setup.workers, setup.front, setup.others].map((pids) => sum(pids.map(cpuOf)));
  const before = spent();
  const count = await runRound(setup.load);
  await sleep(afterRoundMs);
  const [workers, front, others] = spent().map((us, at) => (us - before[at]) / count);
  return { workers, front, others, all: workers + front + others, mb: sum(setup.workers.map(residentMb)) };
}

/** `results`: the costs of each round, by the name of the setup. */
export function printCosts(title, results) {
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
  console.log(`\n${title}: Node ${process.version}, medians of ${rounds} rounds`);
  const head = ['', 'workers', 'in front', 'others', 'all', 'memory', `× ${peer}`.padStart(21)];
  for (const [name, ...cells] of [head, ...rows])
    console.log(`  ${name.padEnd(44)}${cells.map((text) => text.padStart(12)).join('')}`);
}

/** Starts Limpet with `flags` and the peer with `settings`, and stops them after `measure`. `env` is the app's environment. */
export async function withSetups({ flags, settings, env, users }, measure) {
  const startOwn = (build) => startLimpet({ ...env, SESSIONS: 'memory' }, { build, flags });
  const starts = {
    Limpet: () => startOwn(null),
    ...(process.env.BEFORE && { 'Limpet before': () => startOwn(copyBuild(process.env.BEFORE)) }),
    [peer]: () => startPeer(settings, { env }),
  };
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
