// What an ordinary site costs: it has collected many sessions, and gets a few clicks a second. Limpet and the peer run the same unchanged
// Express app, all sizes at the same time. BEFORE=<a built clone> adds that version of Limpet. SESSIONS_COUNT (200,50000), NODES (4),
// RATE (5), SETTLE_SECONDS (60), QUIET_SECONDS (40) and ROUNDS (3) change the setup. BULK=1 imports most sessions. Linux only.
import { Agent } from 'node:http';
import { bytesOfLogs } from '../../../packages/session-log/dist/index.js';
import { exchange, pssMb, usageOf } from '../cluster.mjs';
import { limitFlags, peerSettings } from '../settings.mjs';
import { createLoad } from '../write-load.mjs';
import { copyBuild, startLimpet, startPeer } from './setups.mjs';

const counts = (process.env.SESSIONS_COUNT ?? '200,50000').split(',').map(Number);
const nodes = Number(process.env.NODES ?? 4);
const rate = Number(process.env.RATE ?? 5);
const settleMs = 1_000 * Number(process.env.SETTLE_SECONDS ?? 60);
const quietMs = 1_000 * Number(process.env.QUIET_SECONDS ?? 40);
const rounds = Number(process.env.ROUNDS ?? 3);
/** Each session comes from a sign-in. With BULK only so many do, and the app imports the others by `store.set`, with ids of its own. */
const usersMax = process.env.BULK ? 5_000 : Number.POSITIVE_INFINITY;
const storedPerRequest = 250;
const peakSampleMs = 1_000;

const peerName = 'nginx+limit';
const starts = {
  'Limpet+limit': () => startLimpet({ SESSIONS: 'memory' }, { nodes, flags: limitFlags }),
  ...(process.env.BEFORE && {
    'Limpet before': () => startLimpet({ SESSIONS: 'memory' }, { nodes, build: copyBuild(process.env.BEFORE) }),
  }),
  [peerName]: () => startPeer(peerSettings[peerName], { nodes }),
};

async function fill({ url, load }, sessions) {
  const users = Math.min(sessions, usersMax);
  await load.run(users, 16);
  const agent = new Agent({ keepAlive: true });
  let left = sessions - users;
  const store = async () => {
    while (left > 0) {
      const count = Math.min(left, storedPerRequest);
      left -= count;
      const response = await exchange(new URL(`/stored/${count}`, url), { method: 'POST', agent });
      if (response.status !== 200) throw new Error(`sessions were refused: ${response.status} ${response.text}`);
    }
  };
  await Promise.all(Array.from({ length: nodes }, store));
  agent.destroy();
}

async function assertHeld({ status }, sessions) {
  const held = (await status?.())?.nodes.reduce((sum, node) => sum + node.sessions.primary, 0) ?? sessions;
  if (held !== sessions) throw new Error(`the cluster has ${held} sessions instead of ${sessions}`);
}

const groupsOf = ({ workers, front, others }) => [workers, front, others, [...workers, ...front, ...others]];

/** No process maps the session log, so it counts as the supervisor's memory. */
function memoryOf(setup) {
  const logMb = setup.logFolder === undefined ? 0 : bytesOfLogs(setup.logFolder) / 2 ** 20;
  const [workers, front, others] = [setup.workers, setup.front, setup.others].map((pids) =>
    pids.reduce((sum, pid) => sum + pssMb(pid), 0),
  );
  return [workers, front, others + logMb, workers + front + others + logMb];
}

/** Fills the site, and returns its memory at the moment when all processes together had the most. */
async function fillAndWatch(setup, sessions) {
  let peak = memoryOf(setup);
  const sample = () => {
    const now = memoryOf(setup);
    if (now.at(-1) > peak.at(-1)) peak = now;
  };
  const timer = setInterval(sample, peakSampleMs);
  await fill(setup, sessions).finally(() => clearInterval(timer));
  sample();
  return peak;
}

/** For the workers, the proxy, the other processes and all together. One click in ten writes. */
async function measureRound(setup) {
  const [before, sinceMs] = [groupsOf(setup).map(usageOf), performance.now()];
  await setup.load.runAt(rate, quietMs, 10);
  const seconds = (performance.now() - sinceMs) / 1_000;
  const memory = memoryOf(setup);
  return groupsOf(setup).map((pids, at) => {
    const { cpuMs, wakeUps } = usageOf(pids);
    return {
      percent: (cpuMs - before[at].cpuMs) / seconds / 10,
      wakeUps: (wakeUps - before[at].wakeUps) / seconds,
      mb: memory[at],
      peakMb: setup.peak[at],
    };
  });
}

async function measure(setup) {
  await setup.load.runAt(rate, settleMs, 10);
  const measured = [];
  while (measured.length < rounds) measured.push(await measureRound(setup));
  return measured;
}

function print(sessions, results) {
  const line = (name, cells) => console.log(`  ${name.padEnd(34)}${cells.map((text) => text.padStart(22)).join('')}`);
  const origin = sessions > usersMax ? `of which ${sessions - usersMax} are imported` : 'from sign-ins';
  console.log(`\nNode ${process.version}, ${nodes} nodes, ${sessions} sessions ${origin}, ${rate} clicks a second`);
  line('', ['workers', 'balancer or nginx', 'supervisor or Redis', 'all', 'of the peer', 'all, in each round']);
  for (const [title, field, digits] of [
    ['% of a core', 'percent', 2],
    ['wake-ups a second', 'wakeUps', 1],
    ['Pss in MB, at the peak', 'peakMb', 0],
    ['Pss in MB, at rest', 'mb', 0],
  ]) {
    console.log(`  ${title}`);
    // A median would hide work that comes only every few minutes.
    const meanOf = (name, at) => results.get(name).reduce((sum, groups) => sum + groups[at][field], 0) / rounds;
    for (const [name, measured] of results) {
      const means = measured[0].map((_, at) => meanOf(name, at));
      const ratio = means.at(-1) / meanOf(peerName, means.length - 1);
      const each = measured.map((groups) => groups.at(-1)[field].toFixed(digits)).join(' ');
      line(`  ${name}`, [...means.map((mean) => mean.toFixed(digits)), `${ratio.toFixed(2)} ×`, each]);
    }
  }
}

export async function benchQuiet() {
  const sites = [];
  try {
    // The largest first, so that the sites end their sign-ins close together.
    for (const sessions of counts.toSorted((a, b) => b - a)) {
      const setups = new Map();
      sites.unshift({ sessions, setups });
      for (const [name, start] of Object.entries(starts)) {
        const setup = await start();
        // Asked only now, because a status wakes the cluster.
        const logFolder = (await setup.status?.())?.sessionLog.folder;
        setups.set(name, {
          ...setup,
          logFolder,
          load: createLoad(setup, Math.min(sessions, usersMax)),
        });
      }
      await Promise.all(
        [...setups.values()].map(async (setup) => {
          setup.peak = await fillAndWatch(setup, sessions);
        }),
      );
    }
    console.log(`\nthe sessions are stored; measuring takes ${(settleMs + rounds * quietMs) / 1_000} s`);
    const measureSite = async ({ sessions, setups }) => {
      const results = await Promise.all([...setups].map(async ([name, setup]) => [name, await measure(setup)]));
      for (const setup of setups.values()) await assertHeld(setup, sessions);
      return [sessions, new Map(results)];
    };
    for (const [sessions, results] of await Promise.all(sites.map(measureSite))) print(sessions, results);
  } finally {
    for (const { load, stop } of sites.flatMap(({ setups }) => [...setups.values()])) {
      load.close();
      await stop();
    }
  }
}
