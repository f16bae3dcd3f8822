// The load of the benchmarks of costs: closed loops of requests that each add 1 to a counter in their session.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, exchange } from './cluster.mjs';

const users = Number(process.env.USERS ?? 64);
const connections = Math.min(users, 64);
const rounds = Number(process.env.ROUNDS ?? 10);
const perRound = Number(process.env.REQUESTS ?? 5_000);
/** Warms up the JIT, in rounds, so that no setup has been idle for longer than the others when the measurement begins. */
const [warmUp, warmUpRounds] = [Math.max(30_000, 2 * users), 15];
/** Work that follows a response counts too, such as a buddy's reading of the log. */
const afterRoundMs = 150;

export const loadText = `${users} users, ${rounds} rounds of ${perRound} requests, ${connections} at a time`;

/** One request in `writeEvery` writes, and so does each user's first. Every response is checked. */
export function createLoad({ url, hasSessions = true, writeEvery: usualEvery = 1, agent: own }, userCount = users) {
  const agent = own ?? new Agent({ keepAlive: true, maxSockets: 64 });
  const target = new URL(url);
  const all = Array.from({ length: userCount }, () => ({ cookies: new Map(), count: 0, isBusy: false }));
  let next = 0;
  /** A page of the next user. Its requests follow each other. */
  const click = async (writeEvery, requests = 1) => {
    // A user's requests never overlap, so that its count is known.
    while (all[next % userCount].isBusy) next += 1;
    const user = all[next++ % userCount];
    for (let left = requests; left > 0; left -= 1) await send(user, writeEvery);
  };
  const send = async (user, writeEvery) => {
    const method = user.count === 0 || Math.random() * writeEvery < 1 ? 'POST' : 'GET';
    user.isBusy = true;
    const cookie = [...user.cookies.values()].join('; ');
    const { status, sets, text } = await exchange(target, { method, cookie, agent });
    user.isBusy = false;
    for (const line of sets) user.cookies.set(line.split('=')[0], line.split(';')[0]);
    user.count = hasSessions ? user.count + Number(method === 'POST') : 1;
    if (!text.includes(`{"count":${user.count}}`))
      throw new Error(`expected count ${user.count}, got ${status} ${text}`);
  };
  const run = async (count, atOnce = connections, writeEvery = usualEvery, perPage = 1) => {
    let left = count;
    const loop = async () => {
      while (left-- > 0) await click(writeEvery, perPage);
    };
    await Promise.all(Array.from({ length: atOnce }, loop));
    return count * perPage;
  };
  /** Sends `rate` pages a second, each when it is due, by up to 32 loops. */
  const runAt = async (rate, ms, writeEvery, perPage = 1) => {
    const [count, sinceMs] = [(rate * ms) / 1_000, performance.now()];
    let sent = 0;
    const loop = async () => {
      while (sent < count) {
        await sleep(Math.max(1, sinceMs + (1_000 * sent++) / rate - performance.now()));
        await click(writeEvery, perPage);
      }
    };
    await Promise.all(Array.from({ length: 32 }, loop));
    return count * perPage;
  };
  return { run, runAt, close: () => agent.destroy() };
}

/**
 * Gives for each setup (`{ url, pids }`, by name) the processor time of a request at full load, in microseconds. It is a mean: a median
 * would leave out full collections. The setups take turns, so that other work on the machine affects all alike.
 */
export async function compareAtFullLoad(setups) {
  const all = setups.map(([name, setup]) => ({ name, pids: setup.pids, load: createLoad(setup), us: 0 }));
  const spent = ({ pids }) => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
  try {
    for (let round = 0; round < warmUpRounds; round += 1)
      for (const { load } of all) await load.run(warmUp / warmUpRounds);
    for (let round = 0; round < rounds; round += 1) {
      for (const one of round % 2 === 0 ? all : all.toReversed()) {
        const before = spent(one);
        await one.load.run(perRound);
        await sleep(afterRoundMs);
        one.us += (spent(one) - before) / perRound / rounds;
      }
    }
  } finally {
    for (const { load } of all) load.close();
  }
  return new Map(all.map(({ name, us }) => [name, us]));
}
