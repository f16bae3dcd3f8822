// The load of the benchmarks of costs: closed loops of requests that each add 1 to a counter in their session.
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { exchange } from './cluster.mjs';

const users = Number(process.env.USERS ?? 64);
const connections = Math.min(users, 64);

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
