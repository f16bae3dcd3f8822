// What users lose in kills, deploys and a restart, under Limpet and three usual setups. The sides take turns, and each
// round starts them afresh. ROUNDS, USERS, SIDES and EVENTS change what is measured. EVENTS takes the names in `events`.
// With DEFAULTS=1, Limpet has no limit, and deploys without the smoke test. It then keeps the broken checkout, which ends the run.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { missingProgram } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { temporaryFolder } from '../../../test/support/cluster.ts';
import { isRunning, killAll } from '../../../test/support/processes.ts';
import { waitUntil } from '../../../test/support/wait-until.ts';
import { isSelected } from '../selection.mjs';
import { app, failingApp, failingCheckoutApp, findServing, sides, throwingApp } from './sides.mjs';
import { UserPool, visitPage } from './user-pool.mjs';

const users = Number(process.env.USERS ?? 200);
const clicksPerSecond = users;
const rounds = Number(process.env.ROUNDS ?? 3);
/** The users sign in and click for this time before an event. After it, they click until each has got a response. */
const leadMs = 3_000;
/** One click in four is a write, so one in forty pays. */
const writesPerCheckout = 10;

const withDescendants = (pid) => [pid, ...childrenOf(pid).flatMap(withDescendants)];

/** `trace`: the file that this version leaves in the side's folder. */
async function deployBroken(side, file, trace) {
  if (await side.deploy(file)) throw new Error('a broken version was not rolled back');
  if (!existsSync(join(side.folder, trace))) throw new Error('the deploy has not met the fault');
}

const events = {
  async kill(_side, port) {
    process.kill(await findServing(port), 'SIGKILL');
    await findServing(port);
  },
  async deploy(side, port) {
    const old = await findServing(port);
    if (!(await side.deploy(app))) throw new Error('the deploy of a sound version has failed');
    await waitUntil(() => !isRunning(old), { what: 'the end of an old process' });
  },
  'broken-start': (side) => deployBroken(side, throwingApp, 'broken-start'),
  'broken-pages': (side) => deployBroken(side, failingApp, 'broken-pages'),
  'broken-checkout': (side) => deployBroken(side, failingCheckoutApp, 'broken-checkout'),
  async restart(side) {
    await side.stop();
    await side.start();
  },
  async 'kill-all'(side) {
    const pids = side.pids().flatMap(withDescendants);
    // All are stopped first, so that none can save anything when it sees another one end.
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    killAll(pids);
    await waitUntil(() => !pids.some(isRunning), { what: 'the end of all processes' });
    await side.start();
  },
};

const isWanted = (event) => process.env.EVENTS?.split(',').includes(event) ?? true;
const eventNames = Object.keys(events).filter(isWanted);

/** Each event has new users. Each click has a new connection, so that no side fails a click by closing an idle one, which a browser would retry. */
async function measureEvent(side, port, act) {
  let writes = 0;
  const pathOf = (isWrite) => (isWrite && ++writes % writesPerCheckout === 0 ? '/checkout' : '/');
  const pool = new UserPool(visitPage(`http://127.0.0.1:${port}/`, pathOf), users, clicksPerSecond);
  const { count } = pool;
  const serveAll = () => {
    const from = performance.now();
    return waitUntil(() => pool.areAllServedSince(from), { what: 'a response for each user' });
  };
  try {
    await Promise.all([serveAll(), sleep(leadMs)]);
    if (count.failed > 0 || count.signedOut.size > 0) throw new Error('users were disturbed before the event');
    await act(side, port);
    await serveAll();
  } finally {
    await pool.end();
  }
  return { ...count, signedOut: count.signedOut.size, longestMs: Math.round(count.longestMs) };
}

async function measureSide(name) {
  const [port, folder] = [await reservePort(), temporaryFolder()];
  const side = { ...(await sides[name](port, folder)), folder };
  const results = [];
  try {
    await side.start();
    for (const event of eventNames) results.push({ name, event, ...(await measureEvent(side, port, events[event])) });
  } finally {
    await side.stop();
  }
  return results;
}

export async function benchSurvival() {
  const missing = missingProgram('nginx', '-v') ?? missingProgram('redis-server');
  if (missing !== null) throw new Error(missing);
  const names = Object.keys(sides).filter(isSelected);
  const results = [];
  for (let round = 1; round <= rounds; round += 1) {
    for (const name of names) {
      process.stderr.write(`round ${round}: ${name}\n`);
      results.push(...(await measureSide(name)));
    }
  }
  console.log(`\nNode ${process.version}`);
  console.log(`${users} users, ${clicksPerSecond} clicks a second: the figure of each round`);
  print(results, names, {
    signedOut: 'users signed out',
    lostWrites: 'session changes lost',
    failed: 'failed requests',
    clicks: 'all requests',
    // A waiting user does not click, so the failures alone would favour a side that lets requests wait.
    longestMs: 'longest time without a page, ms',
  });
}

/** `columns`: the heading of each figure. */
function print(results, names, columns) {
  const rowOf = (event, name) => {
    const own = results.filter((result) => result.event === event && result.name === name);
    return [event, name, ...Object.keys(columns).map((figure) => own.map((result) => result[figure]).join(' '))];
  };
  const rows = eventNames.flatMap((event) => names.map((name) => rowOf(event, name)));
  const lines = [['', '', ...Object.values(columns)], ...rows];
  const widths = lines[0].map((_, at) => Math.max(...lines.map((line) => line[at].length)));
  console.log(`\n${lines.map((line) => line.map((text, at) => text.padEnd(widths[at])).join('   ')).join('\n')}`);
}
