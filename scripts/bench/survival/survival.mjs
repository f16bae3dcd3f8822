// What users lose in a kill, a deploy and a restart, under Limpet and three usual setups. The sides take turns, and each round starts them afresh.
// ROUNDS, SIDES and EVENTS change what is measured.
import { setTimeout as sleep } from 'node:timers/promises';
import { missingProgram } from '../../../packages/limpet/dist/compare/server.js';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { temporaryFolder } from '../../../test/support/cluster.ts';
import { waitUntil } from '../../../test/support/wait-until.ts';
import { isSelected } from '../loops.mjs';
import { UserPool, visitPage } from '../peers/user-pool.mjs';
import { describeVersions } from '../peers/versions.mjs';
import { table } from '../proxies/table.mjs';
import { findServing, sides } from './sides.mjs';

const [users, clicksPerSecond] = [200, 200];
const rounds = Number(process.env.ROUNDS ?? 3);
/** The users sign in and click for this time before an event. After it, they click until each has got a response. */
const leadMs = 3_000;

function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

const events = {
  async kill(_side, port) {
    process.kill(await findServing(port), 'SIGKILL');
    await findServing(port);
  },
  async deploy(side, port) {
    const old = await findServing(port);
    await side.deploy();
    await waitUntil(() => !isRunning(old), { what: 'the end of an old process' });
  },
  async restart(side) {
    await side.stop();
    await side.start();
  },
};

const eventNames = Object.keys(events).filter((name) => process.env.EVENTS?.split(',').includes(name) ?? true);

/** Each event has new users. Each click has a new connection, so that no side fails a click by closing an idle one, which a browser would retry. */
async function measureEvent(side, port, act) {
  const pool = new UserPool(visitPage(`http://127.0.0.1:${port}/`, { keepAlive: false }), users, clicksPerSecond);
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
  return { ...count, signedOut: count.signedOut.size };
}

async function measureSide(name) {
  const port = await reservePort();
  const side = await sides[name](port, temporaryFolder());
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
  const rowOf = (event, name) => {
    const own = results.filter((result) => result.event === event && result.name === name);
    const figures = ['signedOut', 'lostWrites', 'failed', 'clicks'];
    return [event, name, ...figures.map((figure) => own.map((result) => result[figure]).join(' '))];
  };
  const head = ['', '', 'users signed out', 'session changes lost', 'failed requests', 'all requests'];
  const rows = eventNames.flatMap((event) => names.map((name) => rowOf(event, name)));
  console.log(`\nNode ${process.version}, ${describeVersions()}`);
  console.log(`${users} users, ${clicksPerSecond} clicks a second: the figure of each round\n`);
  console.log(table([head, ...rows]));
}
