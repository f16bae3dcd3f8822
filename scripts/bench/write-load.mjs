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

/** Rounds with one request at a time are shorter, because they take longer. */
const perLightRound = perRound / 5;

export const loadText = `${users} users, ${rounds} rounds of ${perRound} requests, ${connections} at a time`;
export const lightLoadText = `${rounds} rounds of ${perLightRound} requests, one at a time`;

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
 * Loads the setups (by name) in turn, so that other work on the machine affects all alike. Each round begins with another one.
 * Each of `measures` takes `(setup, run)` and gives a number for one round. The result has their sums for each name.
 */
async function sumOfRounds(setups, count, measures) {
  const all = [...setups].map(([name, setup]) => ({
    name,
    setup,
    load: createLoad(setup),
    sums: measures.map(() => 0),
  }));
  try {
    for (let round = 0; round < warmUpRounds; round += 1)
      for (const { load } of all) await load.run(warmUp / warmUpRounds);
    for (const [at, measure] of measures.entries()) {
      for (let round = 0; round < count; round += 1) {
        const first = round % all.length;
        for (const one of [...all.slice(first), ...all.slice(0, first)])
          one.sums[at] += await measure(one.setup, one.load.run);
      }
    }
  } finally {
    for (const { load } of all) load.close();
  }
  return all.map(({ name, sums }) => [name, sums]);
}

/**
 * Gives for each setup (`{ url, pids }`) the processor time per request in microseconds. It is a mean: a median would leave out compactions
 * and full collections. `us` is at full load, where one system call carries many commands to Redis. `lightUs` is for requests that come
 * one at a time, as on a machine with room to spare.
 */
export async function compareWrites(setups) {
  const sums = await sumOfRounds(setups, rounds, [costOf(perRound, connections), costOf(perLightRound, 1)]);
  return new Map(sums.map(([name, [us, lightUs]]) => [name, { us: us / rounds, lightUs: lightUs / rounds }]));
}

/** The same at full load only. */
export async function compareAtFullLoad(setups) {
  const sums = await sumOfRounds(setups, rounds, [costOf(perRound, connections)]);
  return new Map(sums.map(([name, [us]]) => [name, us / rounds]));
}

function costOf(requests, atOnce) {
  return async ({ pids }, run) => {
    const spent = () => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
    const before = spent();
    await run(requests, atOnce);
    await sleep(afterRoundMs);
    return (spent() - before) / requests;
  };
}
