// The slowest click after the first kill of a fresh cluster: Limpet, and nginx with express-session, connect-redis and Redis. Both serve browsers
// as in site/page.mjs, with four processes, and take turns. The load keeps its rate whatever the responses do, and a wait counts from when
// the click was due. BEFORE=<a built clone> adds that version of Limpet. KILLS, NODES, PAGE_KB, USERS, SHARES, RATE and SIDES
// change what is measured. PLAIN=1 serves small responses over plain HTTP, with Limpet's defaults. PROFILE=1 shows each cluster's first seconds.
import { fork } from 'node:child_process';
import { rmSync } from 'node:fs';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { stopProcess } from '../../packages/drill/dist/compare/server.js';
import { countOpenFiles, cpuOf, exchange, ms, percentile, printTable, steadyLoad } from './cluster.mjs';
import { copyOtherBuilds, isSelected } from './selection.mjs';
import { BrowserAgent, requestsPerVisit } from './site/browser.mjs';
import { siteFlags, sitePeer } from './site/sides.mjs';
import { appFile as file, startLimpet, startPeer } from './stacks/setups.mjs';

const isPlain = process.env.PLAIN === '1';
const nodes = Number(process.env.NODES ?? 4);
const sessions = Number(process.env.USERS ?? 1_000);
const kills = Number(process.env.KILLS ?? 11);
/** The loads, as shares of what a cluster of Limpet can serve. nginx gets the latest of those rates. One click in four is a POST that writes. */
const shares = (process.env.SHARES ?? '0.55').split(',').map(Number);
/** Each cluster serves full load and then the measured load for these times before the kill, so that its code is compiled. */
const [warmMs, leadMs] = isPlain ? [4_000, 2_500] : [7_000, 4_000];
/** After the warm-up, full load goes on for this time, to measure the capacity. */
const capacityMs = isPlain ? 1_500 : 4_000;
/** A cluster is watched until its node has all its users back, and at least this long: nginx sends nothing to a failed process for 10 s. */
const watchMs = 13_000;
/** WATCH=<seconds> ends the watch early, for a quicker run that leaves out the rest of the node's return. */
const cutMs = process.env.WATCH ? 1_000 * Number(process.env.WATCH) : null;
/** So many users click in turn, until their visits are over. */
const visitsAtOnce = 100;
const page = isPlain ? {} : { APP: 'page', PAGE_KB: process.env.PAGE_KB ?? '95' };
/** The death is over after this time. Later clicks are delayed by the return. */
const deathMs = 500;
/** The workers' CPU time for a click is compared over this time before and after the kill. */
const costMs = 2_000;
/** A profile has steps of this length, and begins two steps before the kill. */
const [stepMs, profiledSteps] = [150, 12];
/** A user notices a click that takes longer than this. */
const slowMs = 100;

/** One node adopts the app's sessions only if it is told to. */
const flags = [...(isPlain ? [] : siteFlags), '--adopt-sessions', 'on'];

async function startOwn(build) {
  const cluster = await startLimpet({ ...page, SESSIONS: 'memory' }, { build, nodes, flags });
  const until = async (isDone) => {
    // Seldom, because a status costs the supervisor milliseconds.
    do await sleep(1_000);
    while (!isDone(await cluster.status()));
  };
  const kill = (at) => {
    process.kill(cluster.workers[at], 'SIGKILL');
    return until((status) => status.settled && status.nodes.every(({ health }) => health === 'alive'));
  };
  return { ...cluster, kill };
}

/** A killed process is started again at once, as by pm2. */
async function startKillablePeer() {
  const peer = await startPeer({ ...sitePeer, isSite: !isPlain }, { env: page, nodes, tls: !isPlain });
  const kill = async (at) => {
    const app = peer.backends[at];
    await stopProcess(app.child, 'SIGKILL');
    rmSync(app.address, { force: true });
    app.child = fork(file, { env: { ...process.env, ...peer.appEnv, SOCKET: app.address } });
  };
  return { ...peer, kill };
}

/** Resolves with the user of each click, in their order. */
async function signIn({ url }, agent) {
  const users = [];
  const signInMore = async () => {
    while (users.length < sessions) {
      const { set } = await exchange(new URL(url), { method: 'POST', agent });
      users.push({ cookie: set.split(';')[0] });
    }
  };
  await Promise.all(Array.from({ length: 16 }, signInMore));
  if (isPlain) return users;
  const groups = Array.from({ length: Math.floor(users.length / visitsAtOnce) }, () => users.splice(0, visitsAtOnce));
  return groups.flatMap((group) => Array(requestsPerVisit).fill(group).flat());
}

/** Clicks a second, when 32 clients each click again at once. */
async function measureCapacity({ url, users, agent }, forMs) {
  const [target, endsAt] = [new URL(url), performance.now() + forMs];
  let clicks = 0;
  const clickOn = async () => {
    while (performance.now() < endsAt) {
      const { cookie } = users[clicks++ % users.length];
      await exchange(target, { method: clicks % 4 === 0 ? 'POST' : 'GET', cookie, agent });
    }
  };
  await Promise.all(Array.from({ length: 32 }, clickOn));
  return (1_000 * clicks) / forMs;
}

/** Calls `measure` with a fresh cluster whose users have signed in and clicked for a while. */
async function withFresh(start, measure) {
  const side = { ...(await start()), agent: isPlain ? new Agent({ keepAlive: true }) : new BrowserAgent() };
  try {
    const signedIn = { ...side, users: await signIn(side, side.agent) };
    await measureCapacity(signedIn, warmMs);
    return await measure({ ...signedIn, capacity: await measureCapacity(signedIn, capacityMs) });
  } finally {
    side.agent.destroy();
    await side.stop();
  }
}

/** Resolves after `costMs` with the CPU time that the processes have used, and the times between which they have. */
async function watchCpu(pids) {
  const spentUs = () => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
  const [fromMs, beforeUs] = [performance.now(), spentUs()];
  await sleep(costMs);
  return { fromMs, toMs: performance.now(), us: spentUs() - beforeUs };
}

/** Resolves with the CPU time of each group of processes in each `stepMs`, and the connections of the proxy after it. */
async function profile(groups) {
  const read = () => Object.values(groups).map((pids) => pids.reduce((sum, pid) => sum + cpuOf(pid), 0) / 1_000);
  const steps = [];
  for (let before = read(); steps.length < profiledSteps;) {
    const fromMs = performance.now();
    await sleep(stepMs);
    const after = read();
    const cpu = Object.keys(groups).map((name, at) => [name, Math.round(after[at] - before[at])]);
    steps.push({ fromMs, toMs: performance.now(), cpu, files: countOpenFiles(groups.proxy) });
    before = after;
  }
  return steps;
}

function printProfile(steps, took, killedAt) {
  for (const { fromMs, toMs, cpu, files } of steps) {
    const slowest = took.reduce((max, { due, ms }) => (due >= fromMs && due < toMs ? Math.max(max, ms) : max), 0);
    const served = took.filter(({ due, ms }) => due + ms >= fromMs && due + ms < toMs).length;
    const figures = [
      ['at', fromMs - killedAt],
      ['for', toMs - fromMs],
      ['slowest', slowest],
      ['served', served],
      ...cpu,
      ['files', files],
    ];
    console.error(figures.map(([name, value]) => `${name} ${String(Math.round(value)).padStart(4)}`).join('  '));
  }
}

/** The slowest clicks before and after `act`, the clicks that failed, and the time until it was over. */
async function measureAround({ url, users, agent, capacity, workers, front, others }, rate, act, survivors) {
  let isOver = false;
  const load = steadyLoad(url, users, rate, () => isOver, agent);
  await sleep(leadMs - costMs);
  const cpuBefore = await watchCpu(workers);
  const profiled = process.env.PROFILE ? profile({ client: [process.pid], proxy: front, survivors, others }) : null;
  if (profiled !== null) await sleep(2 * stepMs);
  const filesBefore = countOpenFiles(survivors);
  const beganAt = performance.now();
  const cpu = watchCpu(survivors);
  const over = act().then(() => performance.now() - beganAt);
  const [cpuAfter, opened, overMs] = await Promise.all([
    cpu,
    sleep(costMs).then(() => countOpenFiles(survivors) - filesBefore),
    cutMs === null ? over : Promise.race([over, sleep(cutMs)]),
    sleep(cutMs ?? watchMs),
  ]);
  isOver = true;
  const { took, failed } = await load;
  if (profiled !== null) printProfile(await profiled, took, beganAt);
  const slowest = (fromMs, toMs) =>
    took.reduce((max, { due, ms }) => (due >= beganAt + fromMs && due < beganAt + toMs ? Math.max(max, ms) : max), 0);
  const [death, later] = [slowest(-100, deathMs), slowest(deathMs, Number.POSITIVE_INFINITY)];
  const slow = took.filter(({ due, ms }) => due >= beganAt && ms > slowMs).length;
  const costOf = ({ fromMs, toMs, us }) =>
    us / took.filter(({ due, ms }) => due + ms >= fromMs && due + ms < toMs).length;
  return {
    cost: costOf(cpuAfter) / costOf(cpuBefore),
    slowest: Math.max(death, later),
    slow,
    opened,
    death,
    later,
    before: slowest(-3_000, -100),
    overMs,
    failed,
    capacity,
    rate,
  };
}

export async function benchAfterKill() {
  const { RATE } = process.env;
  const limpets = [['Limpet', null], ...copyOtherBuilds(file)].map(([name, build]) => [name, () => startOwn(build)]);
  const starts = [...limpets, ['peer', startKillablePeer]].filter(([name]) => isSelected(name));
  for (const share of RATE ? [null] : shares) {
    const results = starts.map(([name]) => ({ name, rounds: [] }));
    let capacity = null;
    for (let round = 0; round < kills; round += 1) {
      const measure = (side, at) => {
        // The machine's speed drifts, so the rate follows the capacity that was measured last.
        if (at === 0 || starts[at][0] !== 'peer') capacity = side.capacity;
        const rate = RATE ? Number(RATE) : share * capacity;
        return measureAround(side, rate, () => side.kill(round % nodes), side.workers.toSpliced(round % nodes, 1));
      };
      // The order is reversed in every other round.
      for (const [at, [, start]] of round % 2 === 0 ? starts.entries() : [...starts.entries()].reverse())
        results[at].rounds.push(await withFresh(start, (side) => measure(side, at)));
      const figures = results.map(({ name, rounds }) => `${name} ${ms(rounds[round].slowest)}`);
      console.error(`round ${round + 1} of ${kills}: ${figures.join(', ')}`);
    }
    print(results, RATE ? `${RATE} clicks/s` : `${share} of Limpet's capacity`);
  }
}

function print(sides, load) {
  const describe = ({ rounds }, figure, show = ms, showEach = Math.round) => {
    const values = rounds.map((round) => round[figure]);
    return `${show(percentile(values, 0.5))} (${values.map(showEach).join(' ')})`;
  };
  const ratio = (value) => value.toFixed(2);
  const rows = sides.flatMap((side) => [
    [side.name, describe(side, 'slowest')],
    [`  in the first ${deathMs} ms`, describe(side, 'death')],
    ['  later', describe(side, 'later')],
    ['  in the 3 s before', describe(side, 'before')],
    ...(cutMs !== null || side.name === 'peer' ? [] : [['  until all users have moved', describe(side, 'overMs')]]),
    ["  survivors' CPU time for a click, times before", describe(side, 'cost', ratio, ratio)],
    [`  survivors' further connections after ${costMs} ms`, describe(side, 'opened', String)],
    [`  clicks over ${slowMs} ms`, describe(side, 'slow', String)],
    ['  clicks a second', side.rounds.map(({ rate }) => Math.round(rate)).join(' ')],
    ['  capacity', side.rounds.map(({ capacity }) => Math.round(capacity)).join(' ')],
    ['  failed clicks', side.rounds.map(({ failed }) => failed).join(' ')],
  ]);
  printTable(
    `slowest click ${cutMs === null ? '' : `in the ${cutMs} ms `}after the first kill, Node ${process.version}, ${nodes} nodes, ${sessions} users, ${load}: median (each cluster)`,
    rows,
  );
}
