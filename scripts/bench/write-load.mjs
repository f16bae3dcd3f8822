// The load of the `sessions` and `stack` benchmarks: closed loops of requests that each add 1 to a counter in their session.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, exchange } from './cluster.mjs';

const users = Number(process.env.USERS ?? 64);
const connections = Math.min(users, 64);
const rounds = Number(process.env.ROUNDS ?? 10);
const perRound = Number(process.env.REQUESTS ?? 5_000);
/** Warms up the JIT. */
const warmUp = 30_000;
/** Work that follows a response counts too, such as a buddy's reading of the log. */
const afterRoundMs = 150;

export const loadText = `${users} users, ${rounds} rounds of ${perRound} requests`;

function createLoad({ url, hasSessions = true }) {
  const agent = new Agent({ keepAlive: true, maxSockets: connections });
  const target = new URL(url);
  const waiting = Array.from({ length: users }, () => ({ cookie: undefined, count: 0 }));
  const write = async (user) => {
    const { status, set, text } = await exchange(target, { method: 'POST', cookie: user.cookie, agent });
    user.cookie ??= set?.split(';')[0];
    user.count = hasSessions ? user.count + 1 : 1;
    if (text !== `{"count":${user.count}}`) throw new Error(`expected count ${user.count}, got ${status} ${text}`);
  };
  const run = (count) => {
    let left = count;
    const loop = async () => {
      while (left-- > 0) {
        const user = waiting.shift();
        await write(user);
        waiting.push(user);
      }
    };
    return Promise.all(Array.from({ length: connections }, loop));
  };
  return { run, close: () => agent.destroy() };
}

/**
 * Loads the setups (`{ url, pids }` by name) in turn, so that other work on the machine affects all alike. Gives for each the processor
 * time per request in microseconds and the requests per second. Both are means: a median would leave out compactions and full collections.
 */
export async function compareWrites(setups) {
  const all = [...setups].map(([name, setup]) => ({ name, pids: setup.pids, load: createLoad(setup), us: 0, ms: 0 }));
  const spent = ({ pids }) => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
  try {
    for (const { load } of all) await load.run(Math.max(warmUp, 2 * users));
    for (let round = 0; round < rounds; round += 1) {
      for (const one of all) {
        const [before, from] = [spent(one), performance.now()];
        await one.load.run(perRound);
        one.ms += performance.now() - from;
        await sleep(afterRoundMs);
        one.us += spent(one) - before;
      }
    }
  } finally {
    for (const { load } of all) load.close();
  }
  const requests = rounds * perRound;
  return new Map(all.map(({ name, us, ms }) => [name, { us: us / requests, perSecond: (1_000 * requests) / ms }]));
}
