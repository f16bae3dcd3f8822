// Clicks arrive at 1.5 times the side's own capacity for 20 s, and then at half of it. A user gives up after 3 s, and closes the connection.
// The site is calm again when no later click takes more than a second.
import { setTimeout as sleep } from 'node:timers/promises';
import { printTable } from '../cluster.mjs';
import { Connection, clickFor, signIn } from './client.mjs';
import { measureSides, selectCases } from './sides.mjs';

const cases = {
  usual: { about: 'pages of 2 ms', cpu: 2 },
  database: { about: 'pages of 2 ms after a wait of 500 ms', cpu: 2, wait: 500 },
};
const [overloadMs, afterMs, timeoutMs, calmMs] = [20_000, 15_000, 3_000, 1_000];

/** So many keep the app busy while its capacity is measured. */
const clients = 24;

/** Each limit grows by the pages that wait for the database while a worker is fully used. */
const limitsFor = ({ cpu, wait = 0 }) => ({ more: wait / cpu });

async function measure(url, { cpu, wait }) {
  // The capacity is measured without the database: its clients would move in step, and leave the processors idle.
  const page = `/page?cpu=${cpu}`;
  const path = wait === undefined ? page : `${page}&wait=${wait}`;
  const cookies = await signIn(url, 2_000);
  await clickFor(url, cookies.slice(0, clients), page, 2_000);
  // The mean wait gives the capacity without the ramps at both ends (Little's law).
  const { waits } = await clickFor(url, cookies.slice(0, clients), page, 8_000);
  const steady = waits.slice(waits.length / 2, -clients);
  const capacity = (1_000 * clients * steady.length) / steady.reduce((sum, ms) => sum + ms, 0);
  const idle = [];
  const beganAt = performance.now();
  const click = async (dueMs, cookie) => {
    while (idle.at(-1)?.isClosed) idle.pop();
    const connection = idle.pop() ?? new Connection(url);
    const timer = setTimeout(() => connection.close(), timeoutMs);
    const { status } = await connection.ask(`GET ${path}`, cookie);
    clearTimeout(timer);
    idle.push(connection);
    return { dueMs, doneMs: performance.now() - beganAt, isServed: status === 200 };
  };
  const clicks = [];
  for (let dueMs = 0; dueMs < overloadMs + afterMs; dueMs += 1_000 / (capacity * (dueMs < overloadMs ? 1.5 : 0.5))) {
    while (performance.now() - beganAt < dueMs) await sleep(2);
    clicks.push(click(dueMs, cookies[clicks.length % cookies.length]));
  }
  const all = await Promise.all(clicks);
  for (const connection of idle) connection.close();
  const served = all.filter(({ doneMs, isServed }) => isServed && doneMs < overloadMs).length;
  const lastBad = all.findLast(({ dueMs, doneMs, isServed }) => !isServed || doneMs - dueMs > calmMs);
  const calmAfterMs = Math.max(0, (lastBad?.dueMs ?? 0) - overloadMs);
  // A side that has served more than its measured capacity has had at least that one, on a machine whose speed varies.
  const share = 100 * Math.min(1, (1_000 * served) / overloadMs / capacity);
  return [capacity.toFixed(0), `${share.toFixed(0)} %`, `${(calmAfterMs / 1_000).toFixed(1)} s`].map(column).join('');
}

const column = (text) => text.padStart(18);

export async function benchOverload() {
  const head = ['capacity, 1/s', 'served in time', 'calm again after'].map(column).join('');
  for (const [, load] of selectCases(cases))
    printTable(`an overload, Node ${process.version}, 2 workers: ${load.about}`, [
      ['', head],
      ...(await measureSides((url) => measure(url, load), limitsFor(load))),
    ]);
}
