// The slowest click after the first kill of a fresh cluster: Limpet, and nginx with express-session, connect-redis and Redis. Both have four
// processes and the same visitors, and take turns. The load keeps its rate whatever the responses do, and a wait counts from when the click
// was due. BEFORE=<a built clone> adds that version of Limpet. KILLS, NODES, PAGE_KB, USERS, SHARES, WARM, WATCH and SIDES change what is measured,
// and CAPACITY=<clicks a second> replaces the measurement of the capacity. PLAIN=1 serves small responses over plain HTTP, with Limpet's
// defaults. PROFILE=1 shows each cluster's first second. SECOND=1 adds a Limpet that has already survived a kill, and lets all sides age as long.
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { stopProcess } from '../../packages/drill/dist/compare/server.js';
import { cpuOf, exchange, ms, percentile, printTable, steadyLoad } from './cluster.mjs';
import { copyOtherBuilds, isSelected } from './selection.mjs';
import { BrowserAgent, requestsPerVisit } from './site/browser.mjs';
import { PlainBrowserAgent } from './site/plain-browser.mjs';
import { siteFlags, sitePeer } from './site/sides.mjs';
import { appFile as file, startLimpet, startPeer } from './stacks/setups.mjs';

const isPlain = process.env.PLAIN === '1';
const nodes = Number(process.env.NODES ?? 4);
const sessions = Number(process.env.USERS ?? (isPlain ? 2_000 : 500));
const kills = Number(process.env.KILLS ?? 11);
/** The loads, as shares of what the first side can serve. All sides get the same rate. One click in four is a POST that writes. */
const shares = (process.env.SHARES ?? '0.3,0.6').split(',').map(Number);
/** After the sign-ins, each cluster serves full load and then the measured load for these times, so that its code is compiled. */
const [warmMs, leadMs] = [1_000 * Number(process.env.WARM ?? 4), 1_500];
/** The capacity is measured in steps of this length. */
const capacityMs = 5_000;
/** By then both sides use the restarted process: nginx sends it nothing for 10 s, and Limpet's slow start takes up to 20 s. */
const watchMs = 1_000 * Number(process.env.WATCH ?? 25);
/** The time in which a cluster recovers from an earlier kill, which includes the slow start. */
const ageMs = process.env.SECOND === '1' ? 28_000 : 0;
/** The death is over after this time. Later clicks are delayed by the start of the new process, and by its cold code. */
const deathMs = 400;
/** So many users click in turn. */
const visitsAtOnce = Math.ceil(sessions / 8);
const page = isPlain ? {} : { APP: 'page', PAGE_KB: process.env.PAGE_KB ?? '10' };
/** A profile has steps of this length, and begins two steps before the kill. */
const [stepMs, profiledSteps] = [50, 20];

/**
 * Runs a command in a session of its own, and ends it with the benchmark. With autogroups (sched(7)), Linux shares the CPU among sessions.
 * Limpet's workers have their own, as do pm2's, so the other processes must not share the session of the clients.
 */
const inOwnSession = ['setpriv', '--pdeathsig', 'TERM', 'setsid'];

/** One node adopts the app's sessions only if it is told to. */
const flags = [...(isPlain ? [] : siteFlags), '--adopt-sessions', 'on'];

async function startOwn(build) {
  const cluster = await startLimpet({ ...page, SESSIONS: 'memory' }, { build, nodes, flags, through: inOwnSession });
  return { ...cluster, kill: () => process.kill(cluster.workers[0], 'SIGKILL') };
}

/** The killed process is started again at once, as by pm2. A shell waits to do that, because a spawn would stall the clients. */
async function startKillablePeer() {
  const settings = { ...sitePeer, isSite: !isPlain, through: inOwnSession };
  const peer = await startPeer(settings, { env: page, nodes, tls: !isPlain });
  const [app] = peer.backends;
  const restart = ['sh', '-c', 'read _ && rm "$SOCKET" && exec "$@"', 'sh', process.execPath, file];
  const [program, ...words] = [...inOwnSession, ...restart];
  const env = { ...process.env, ...peer.appEnv, SOCKET: app.address };
  const successor = spawn(program, words, { env, stdio: ['pipe', 'inherit', 'inherit'] });
  const first = app.child;
  app.child = successor;
  return {
    ...peer,
    kill: () => stopProcess(first, 'SIGKILL').then(() => successor.stdin.end('\n')),
    stop: () => stopProcess(first, 'SIGKILL').then(peer.stop),
  };
}

/** Resolves with the user of each click, in their order. The visits overlap evenly, so that one click in ten opens a connection. */
async function signIn({ url, agent }) {
  const users = [];
  const signInMore = async () => {
    while (users.length < sessions) {
      const { set } = await exchange(new URL(url), { method: 'POST', agent });
      users.push({ cookie: set.split(';')[0] });
    }
  };
  await Promise.all(Array.from({ length: 16 }, signInMore));
  return Array.from({ length: sessions * requestsPerVisit }, (_, click) => {
    const [place, turn] = [click % visitsAtOnce, Math.floor(click / visitsAtOnce)];
    const visit = Math.floor((turn + place) / requestsPerVisit);
    return users[(place + visit * visitsAtOnce) % sessions];
  });
}

/** Resolves with the clicks a second, when 32 clients each click again at once. Afterwards `users` begins with the next click. */
async function loadFully({ url, users, agent }, forMs) {
  const [target, endsAt] = [new URL(url), performance.now() + forMs];
  let clicks = 0;
  const clickOn = async () => {
    while (performance.now() < endsAt) {
      const { cookie } = users[clicks++ % users.length];
      const { status } = await exchange(target, { method: clicks % 4 === 0 ? 'POST' : 'GET', cookie, agent });
      if (status !== 200) throw new Error(`a click before the kill got ${status}`);
    }
  };
  await Promise.all(Array.from({ length: 32 }, clickOn));
  for (const user of users.splice(0, clicks % users.length)) users.push(user);
  return (1_000 * clicks) / forMs;
}

/** A kill says nothing if it hits a node that has nobody, or everybody. nginx has no `status`, and takes turns anyway. */
async function assertSpread({ status }) {
  const counts = (await status?.())?.nodes.map((node) => node.sessions.primary) ?? [];
  if (counts.some((count) => count < sessions / nodes / 2)) throw new Error(`the nodes have ${counts} users`);
}

/** Calls `measure` with a fresh cluster whose users have signed in. */
async function withFresh(start, measure) {
  const side = { ...(await start()), agent: isPlain ? new PlainBrowserAgent() : new BrowserAgent() };
  try {
    return await measure({ ...side, users: await signIn(side) });
  } finally {
    side.agent.destroy();
    await side.stop();
  }
}

/** The capacity at about the age at which a cluster is killed, and once V8 has had more time to compile. */
async function measureCapacity(side) {
  const rates = [];
  while (rates.length < 5) rates.push(Math.round(await loadFully(side, capacityMs)));
  return { early: rates[1], late: rates[4] };
}

/** Resolves with the CPU time of each group of processes in each `stepMs`. */
async function profile(groups) {
  const read = () => Object.values(groups).map((pids) => pids.reduce((sum, pid) => sum + cpuOf(pid), 0) / 1_000);
  const steps = [];
  for (let before = read(); steps.length < profiledSteps;) {
    const fromMs = performance.now();
    await sleep(stepMs);
    const after = read();
    const cpu = Object.keys(groups).map((name, at) => [name, after[at] - before[at]]);
    steps.push({ fromMs, toMs: performance.now(), cpu });
    before = after;
  }
  return steps;
}

const slowestOf = (took, fromMs, toMs) =>
  took.reduce((max, { due, ms }) => (due >= fromMs && due < toMs ? Math.max(max, ms) : max), 0);

function printProfile(steps, took, killedAt) {
  for (const { fromMs, toMs, cpu } of steps) {
    const served = took.filter(({ due, ms }) => due + ms >= fromMs && due + ms < toMs).length;
    const figures = [['at', fromMs - killedAt], ['slowest', slowestOf(took, fromMs, toMs)], ['served', served], ...cpu];
    console.error(figures.map(([name, value]) => `${name} ${String(Math.round(value)).padStart(4)}`).join('  '));
  }
}

/** Serves the measured load for `ageMs`. A side with `hasEarlierKill` loses its first process meanwhile, and later the replacement. */
async function age(side, rate) {
  const endsAt = performance.now() + ageMs;
  const load = steadyLoad(side.url, side.users, rate, () => performance.now() > endsAt, side.agent);
  await sleep(leadMs);
  if (side.hasEarlierKill) side.kill();
  await load;
  if (side.hasEarlierKill) side.workers[0] = (await side.status()).nodes[0].pid;
}

/** The slowest clicks before and after the kill of the first process, and the number of clicks that failed. */
async function measureKill(side, rate) {
  const { url, users, agent, workers, front, others } = side;
  await loadFully(side, warmMs);
  if (ageMs > 0) await age(side, rate);
  await assertSpread(side);
  let isOver = false;
  const load = steadyLoad(url, users, rate, () => isOver, agent);
  await sleep(leadMs - 2 * stepMs);
  const groups = { client: [process.pid], proxy: front, survivors: workers.slice(1), others };
  const profiled = process.env.PROFILE ? profile(groups) : null;
  await sleep(2 * stepMs);
  const killedAt = performance.now();
  await Promise.all([side.kill(), sleep(watchMs)]);
  isOver = true;
  const { took, failed } = await load;
  if (profiled !== null) printProfile(await profiled, took, killedAt);
  const slowest = (fromMs, toMs) => Math.round(slowestOf(took, killedAt + fromMs, killedAt + toMs));
  // A click that was due just before the kill may still be running.
  return { before: slowest(-600, -100), death: slowest(-100, deathMs), whole: slowest(-100, watchMs), failed };
}

export async function benchAfterKill() {
  const limpets = [['Limpet', null], ...copyOtherBuilds(file)].map(([name, build]) => [name, () => startOwn(build)]);
  if (ageMs > 0)
    limpets.push(['Limpet, second kill', async () => ({ ...(await startOwn(null)), hasEarlierKill: true })]);
  const sides = [...limpets, ['peer', startKillablePeer]].filter(([name]) => isSelected(name));
  const capacities = [];
  if (!process.env.CAPACITY) {
    for (const [name, start] of sides) capacities.push([name, await withFresh(start, measureCapacity)]);
    const rows = capacities.map(([name, { early, late }]) => [name, `${early}, ${late}`]);
    printTable(
      `capacity after ${capacityMs / 1_000} s and ${(4 * capacityMs) / 1_000} s of full load, clicks a second`,
      rows,
    );
  }
  for (const share of kills > 0 ? shares : []) {
    const rate = Math.round(share * (process.env.CAPACITY ?? capacities[0][1].early));
    const results = sides.map(([name, start]) => ({ name, start, rounds: [] }));
    for (let round = 0; round < kills; round += 1) {
      for (const { name, start, rounds } of round % 2 === 0 ? results : results.toReversed()) {
        rounds.push(await withFresh(start, (side) => measureKill(side, rate)));
        console.error(`${rate} clicks a second, round ${round + 1}, ${name}: ${JSON.stringify(rounds.at(-1))}`);
      }
    }
    print(results, `${rate} clicks a second (${share} of the capacity)`);
  }
}

function print(results, load) {
  const describe = (rounds, figure) => {
    const values = rounds.map((round) => round[figure]);
    return `${ms(percentile(values, 0.5))} (${values.join(' ')})`;
  };
  const rows = results.flatMap(({ name, rounds }) => [
    [name, ''],
    ['  in the 0.5 s before the kill', describe(rounds, 'before')],
    [`  in the ${deathMs / 1_000} s after it`, describe(rounds, 'death')],
    [`  in the ${watchMs / 1_000} s after it`, describe(rounds, 'whole')],
    ['  failed clicks', rounds.map(({ failed }) => failed).join(' ')],
  ]);
  printTable(
    `slowest click, Node ${process.version}, ${nodes} nodes, ${sessions} users, ${load}: median (each cluster)`,
    rows,
  );
}
