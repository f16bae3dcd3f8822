// An ordinary page on a site with HTTPS: its CPU time at full load and at a third of it, and overlapping changes. Also a first visit to
// it: its CPU time, and the wait in Chromium.
// BUILD=<the folder of a static build, as of Vite> gives the first visit that build's index.html, and the scripts and styles that it names.
// CASES chooses the page, SIDES=Limpet,nginx,Caddy,HAProxy adds Limpet behind those proxies, and BEFORE=<built clones, with commas>
// adds those versions of Limpet. Name this clone there to see the noise.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, percentile, printTable, pssMb, residentMb } from '../cluster.mjs';
import { copyOtherBuilds, isSelected, pick } from '../selection.mjs';
import { peerSettings } from '../settings.mjs';
import { appFile, startLimpet, startPeer } from '../stacks/setups.mjs';
import { createLoad } from '../write-load.mjs';
import { BrowserAgent, requestsPerVisit, visitFirst } from './browser.mjs';
import { measureOverlap } from './overlap.mjs';
import { siteFlags, sitePeer, startBehind } from './sides.mjs';
import { measureWaits } from './wait.mjs';

const [users, visitsAtOnce, writeEvery] = [1_000, 32, 10];
const rounds = Number(process.env.ROUNDS ?? 5);
/** A round gives each side this many turns, so that a slow moment of the machine meets all sides. */
const turnsPerRound = 3;
/** V8 compiles a balancer's code until it has served about 15,000 requests. */
const warmUpTurns = Number(process.env.WARM_UP ?? 30);
const overlappingUsers = 200;
const peer = 'peer';

/** `visits`: of one turn. `plain` has HTTP/1.1 without TLS on kept connections, one balancer, no compression and no access log. */
const cases = {
  usual: { about: 'pages of 95 KB', kb: 95, visits: 50, isMain: true },
  medium: { about: 'pages of 30 KB', kb: 30, visits: 75 },
  small: { about: 'pages of 10 KB', kb: 10, visits: 100 },
  plain: { about: 'pages of 10 KB over plain HTTP', kb: 10, visits: 100, isPlain: true },
};

function listSides({ kb, isPlain }) {
  const page = { APP: 'page', PAGE_KB: String(kb) };
  const env = { ...page, SESSIONS: 'memory' };
  const limpets = [['Limpet', null], ...copyOtherBuilds(appFile)].flatMap(([name, build]) => [
    [name, () => startLimpet(env, { build, flags: isPlain ? [] : siteFlags })],
    ...(isPlain ? [] : ['nginx', 'Caddy', 'HAProxy'])
      .filter((proxy) => process.env.SIDES?.split(',').includes(proxy))
      .map((proxy) => [`${proxy} before ${name}`, () => startBehind(proxy, env, { build })]),
  ]);
  const settings = isPlain ? peerSettings['nginx+keepalive'] : sitePeer;
  return [
    ...limpets.filter(([name]) => name.includes(' before ') || isSelected('Limpet')),
    [peer, () => startPeer(settings, { env: page, tls: !isPlain })],
  ];
}

const sum = (values) => values.reduce((all, value) => all + value, 0);
const shuffle = (values) =>
  values
    .map((value) => [Math.random(), value])
    .sort(([one], [other]) => one - other)
    .map(([, value]) => value);

/** Each turn has another order: a side may still collect garbage in the next one's turn. */
async function takeTurns(sides, turns, visit) {
  for (let turn = 0; turn < turns; turn += 1) for (const side of shuffle(sides)) await visit(side);
}

/** For each side, the costs of a request in each round. What a side does between its turns counts too. */
async function measureRounds(sides, runRound) {
  const spent = ({ workers, front, others }) => [workers, front, others].map((pids) => sum(pids.map(cpuOf)));
  const results = new Map(sides.map(({ name }) => [name, []]));
  for (let round = 0; round < rounds; round += 1) {
    const before = sides.map(spent);
    const requests = await runRound();
    await sleep(150);
    for (const [at, side] of sides.entries()) {
      const [workers, front, others] = spent(side).map((us, part) => (us - before[at][part]) / requests);
      const [rss, pss] = [residentMb, pssMb].map((read) => sum(side.front.map(read)));
      const { bytes, responses } = side.agent?.received ?? {};
      const sent = bytes / responses / 1_000;
      results.get(side.name).push({ workers, front, others, all: workers + front + others, rss, pss, sent });
    }
  }
  return results;
}

async function measure(sides, { about, visits }) {
  const runFull = ({ load }) => load.run(visits, visitsAtOnce, writeEvery, requestsPerVisit);
  await takeTurns(sides, 1, ({ load }) => load.run(users, visitsAtOnce));
  await takeTurns(sides, warmUpTurns, runFull);
  const perRound = turnsPerRound * visits * requestsPerVisit;
  const peerTurnsMs = [];
  const runTimed = async (side) => {
    const beganMs = performance.now();
    await runFull(side);
    if (side.name === peer) peerTurnsMs.push(performance.now() - beganMs);
  };
  const full = await measureRounds(sides, () => takeTurns(sides, turnsPerRound, runTimed).then(() => perRound));
  print(`${about}, full load`, full);
  if (process.env.FULL_ONLY) return;
  const turnMs = percentile(peerTurnsMs, 0.5);
  const rate = Math.round((1_000 * visits) / turnMs / 3);
  const seconds = Math.ceil(turnMs / 1_000);
  const runThird = ({ load }) => load.runAt(rate, 1_000 * seconds, writeEvery, requestsPerVisit);
  const perLightRound = turnsPerRound * rate * seconds * requestsPerVisit;
  const third = await measureRounds(sides, () => takeTurns(sides, turnsPerRound, runThird).then(() => perLightRound));
  print(`${about}, ${rate * requestsPerVisit} requests a second, a third of the peer's full load`, third);
}

function print(title, results) {
  const rows = [...results].map(([name, all]) => {
    const valuesOf = (field) => all.map((round) => round[field]);
    const ratios = all.map((round, at) => round.all / results.get(peer)[at].all);
    const [median, least, most] = [0.5, 1e-9, 1].map((share) => percentile(ratios, share).toFixed(2));
    return [
      name,
      ...['workers', 'front', 'others', 'all'].map((field) => `${percentile(valuesOf(field), 0.5).toFixed(0)} µs`),
      ...['rss', 'pss'].map((field) => `${percentile(valuesOf(field), 1).toFixed(0)} MB`),
      Number.isNaN(all[0].sent) ? '' : `${all.at(-1).sent.toFixed(1)} KB`,
      `  ${median} (${least} to ${most})`,
    ];
  });
  console.log(`\n${title}: Node ${process.version}, medians of ${rounds} rounds, and the largest memory`);
  const head = ['', 'workers', 'in front', 'others', 'all', 'front, RSS', 'front, Pss', 'body', '× the peer'];
  for (const [name, ...cells] of [head, ...rows])
    console.log(`  ${name.padEnd(44)}${cells.map((text) => text.padStart(12)).join('')}`);
}

/** Starts the sides of a case, and stops them after `act`. */
async function withSides(one, act) {
  const sides = [];
  try {
    for (const [name, start] of shuffle(listSides(one))) {
      const setup = await start();
      const agent = one.isPlain ? undefined : new BrowserAgent();
      sides.push({ name, ...setup, agent, load: createLoad({ url: setup.url, agent }, users) });
    }
    await act(sides.sort((a, b) => a.name.localeCompare(b.name)));
  } finally {
    for (const { load, stop } of sides) {
      load.close();
      await stop();
    }
  }
}

export async function benchPage() {
  for (const one of pick(cases, 'CASES', ['usual']).map((name) => cases[name])) {
    await withSides(one, async (sides) => {
      await measure(sides, one);
      if (!one.isMain || process.env.FULL_ONLY) return;
      const losers = [];
      for (const side of sides) losers.push([side.name, await measureOverlap(side, overlappingUsers)]);
      printTable(`users who lose one of two overlapping changes, of ${overlappingUsers}`, losers);
    });
  }
}

function listFiles(build) {
  const page = readFileSync(join(build, 'index.html'), 'utf8');
  return [...new Set(page.match(/(?<=(?:src|href)=")\/[^"]+\.(?:js|css)(?=")/g))];
}

const [firstVisitsPerTurn, firstVisitsAtOnce] = [48, 8];

export function benchFirstVisit() {
  const { BUILD: build } = process.env;
  const files = build === undefined ? ['/script.js'] : listFiles(build);
  const runTurn = async ({ url, agent: { received } }) => {
    let left = firstVisitsPerTurn;
    const loop = async () => {
      while (left-- > 0) {
        const bytes = await visitFirst(url, files);
        received.bytes += bytes;
        received.responses += 1;
      }
    };
    await Promise.all(Array.from({ length: firstVisitsAtOnce }, loop));
  };
  return withSides(cases.usual, async (sides) => {
    await takeTurns(sides, warmUpTurns, runTurn);
    const runRound = () => takeTurns(sides, turnsPerRound, runTurn).then(() => turnsPerRound * firstVisitsPerTurn);
    print(`a first visit, of ${1 + files.length} requests`, await measureRounds(sides, runRound));
    if (!process.env.FULL_ONLY) await measureWaits(sides, files);
  });
}
