// Compares stacks that run the same Express app in two processes, by the processor time of a request and by the workers' memory.
// BEFORE=<a built clone> adds that version of Limpet. USERS, ROUNDS and REQUESTS change the load.
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, percentile, residentMb } from '../cluster.mjs';
import { pick } from '../selection.mjs';
import { limitFlags, peerSettings } from '../settings.mjs';
import { createLoad } from '../write-load.mjs';
import { copyBuild, startLimpet, startPeer } from './setups.mjs';

const users = Number(process.env.USERS ?? 1_000);
const rounds = Number(process.env.ROUNDS ?? 5);
const requests = Number(process.env.REQUESTS ?? 6_000);
const connections = 32;
/** The length of a round in which all setups run at the same time. */
const steadyRoundMs = 10_000;
/** Work that follows a response counts too, such as the other workers' reading of the log. */
const afterRoundMs = 150;
/** For users who click as people do: the requests a second, the time between a user's pages, and the requests of the warm-up. */
const [peopleRate, pageGapMs] = [100, 30_000];
const peopleWarmUp = 6_000;
const [turnsPerRound, warmUpTurns] = [6, 30];

/** It runs one round, and resolves with the number of its requests. */
const writes = { 'full load, writes only': (load) => load.run(requests, connections, 1) };

/** The lines of a cart, by the size of its JSON. */
const linesByKb = { 0.3: 3, 3: 30, 21: 200 };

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
async function measureRound(setup, runRound) {
  const costsOf = startCounting(setup);
  const count = await runRound(setup.load);
  await sleep(afterRoundMs);
  return costsOf(count);
}

/**
 * Users who click as people do: each opens a page of `perPage` requests, at least 30 s after the last. The load is light, so the setups
 * run at the same time. The 30 s after the sign-ins and the warm-up are not counted.
 */
async function measurePeople(setups, { title, perPage, people }) {
  await Promise.all(setups.map(({ load }) => load.run(people + peopleWarmUp, connections, 10)));
  const runFor = (ms) => (load) => load.runAt(peopleRate / perPage, ms, 10, perPage);
  const results = setups.map(async (setup) => {
    await runFor(pageGapMs)(setup.load);
    const all = [];
    for (let round = 0; round < rounds; round += 1) all.push(await measureRound(setup, runFor(steadyRoundMs)));
    return [setup.name, all];
  });
  print(title, new Map(await Promise.all(results)), people);
}

/** So many users that their sessions do not fit the workers' caches, and that their pages are far enough apart. */
const peopleOf = (kb) => Math.ceil(Math.max(Math.min(20_000, 84_000 / kb), (pageGapMs / 1_000) * peopleRate));

/** The setups take turns, so that other work on the machine affects all alike. Each round begins with another one. */
async function measure(setups, loads) {
  for (let round = 0; round < 10; round += 1)
    for (const { load } of setups) await load.run(Math.max(3_000, users / 5), connections, 2);
  for (const [name, runRound] of Object.entries(loads)) {
    const results = new Map(setups.map((setup) => [setup.name, []]));
    for (let round = 0; round < rounds; round += 1) {
      for (const setup of [...setups.slice(round % setups.length), ...setups.slice(0, round % setups.length)]) {
        results.get(setup.name).push(await measureRound(setup, runRound));
      }
    }
    print(name, results);
  }
}

/**
 * For expensive requests. If a setup rested for the others' whole rounds, Limpet would empty its caches, as it does not under a steady load.
 * So a round consists of short turns, and what a setup does between its turns counts too.
 */
async function measureInShortTurns(setups, { title, perTurn }) {
  // With BEFORE there are three setups. Each follows both others equally often, because a setup may still collect garbage in the next one's turn.
  const orders = [setups, [setups[0], ...setups.slice(1).toReversed()]];
  const runTurns = async (turns) => {
    for (let turn = 0; turn < turns; turn += 1)
      for (const { load } of orders[turn % 2]) await load.run(perTurn, connections, 10);
  };
  await runTurns(Math.max(warmUpTurns, (3 * users) / perTurn));
  const results = new Map(setups.map(({ name }) => [name, []]));
  for (let round = 0; round < rounds; round += 1) {
    const counters = setups.map(startCounting);
    await runTurns(turnsPerRound);
    for (const [at, { name }] of setups.entries()) results.get(name).push(counters[at](turnsPerRound * perTurn));
  }
  print(title, results);
}

function print(load, results, userCount = users) {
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
  console.log(`\n${load}: Node ${process.version}, ${userCount} users, medians of ${rounds} rounds`);
  const head = ['', 'workers', 'in front', 'others', 'all', 'memory', `× ${peer}`.padStart(21)];
  for (const [name, ...cells] of [head, ...rows])
    console.log(`  ${name.padEnd(44)}${cells.map((text) => text.padStart(12)).join('')}`);
}

/** `starts`: the function that starts each setup, by its name. */
async function compare(starts, loads, measureAll = measure, userCount = users) {
  const setups = [];
  try {
    for (const [name, start] of Object.entries(starts)) {
      const setup = { name, ...(await start()) };
      setups.push({ ...setup, load: createLoad(setup, userCount) });
    }
    await measureAll(setups, loads);
  } finally {
    for (const { load, stop } of setups) {
      load.close();
      await stop();
    }
  }
}

/** A row for this Limpet with its limit, and one for that of BEFORE, which may have no such option. */
const limpetRows = (name, env) => ({
  [`Limpet, ${name}`]: () => startLimpet(env, { flags: limitFlags }),
  ...(process.env.BEFORE && {
    [`Limpet before, ${name}`]: () => startLimpet(env, { build: copyBuild(process.env.BEFORE) }),
  }),
});

const peerRow = (env = {}) => ({ [peer]: () => startPeer(peerSettings[peer], { env }) });

/** The writes of an unchanged app that does nothing but use its session. With APP=cart, each also changes an object. */
export function benchWrite() {
  const env = { APP: process.env.APP ?? '' };
  return compare({ ...limpetRows('unchanged app', { ...env, SESSIONS: 'memory' }), ...peerRow(env) }, writes);
}

/**
 * Sessions with a cart that each click sums up. SIZES, SIDES and CASES pick among the sizes, the sides and the loads.
 * UNUSED=1 leaves the cart alone.
 * Each side has a comparison of its own with the peer. With more setups each would rest for so long that Limpet empties its caches.
 */
export async function benchSizes() {
  for (const size of pick(linesByKb, 'SIZES', ['3', '21'])) {
    const env = { CART_LINES: String(linesByKb[size]), UNUSED: process.env.UNUSED ?? '' };
    const sides = {
      session: limpetRows('session()', { ...env, SESSIONS: 'limpet' }),
      unchanged: limpetRows('unchanged app', { ...env, SESSIONS: 'memory' }),
    };
    // A round takes about as long at every size.
    const share = Math.min(1, 100 / linesByKb[size]);
    const perTurn = Math.ceil((share * requests) / turnsPerRound);
    const load = { title: `${size} KB, full load, one write in ten`, perTurn };
    for (const side of pick(sides, 'SIDES')) {
      const starts = { ...sides[side], ...peerRow(env) };
      const asPeople = (perPage) => {
        const title = `${size} KB, rare pages of ${perPage}, ${peopleRate} requests a second, one write in ten`;
        const people = peopleOf(size);
        return compare(starts, { title, perPage, people }, measurePeople, people);
      };
      const cases = {
        one: () => asPeople(1),
        five: () => asPeople(5),
        busy: () => compare(starts, load, measureInShortTurns),
      };
      for (const name of pick(cases, 'CASES')) await cases[name]();
    }
  }
}
