// The price of stickiness. Clicks arrive at a light, steady rate, and now and then one of them blocks its worker. A proxy that may choose any
// worker sends the next clicks to the other one. Under Limpet, the users of the blocked worker have to wait.
import { setTimeout as sleep } from 'node:timers/promises';
import { percentile, printTable } from '../cluster.mjs';
import { Connection, clickFor, signIn } from './client.mjs';
import { measureSides } from './sides.mjs';

const [users, perSecond, clicks] = [400, 160, 3_200];
/** One click in so many blocks for this time. */
const [blockEvery, blockMs] = [400, 500];
/** A user notices a click that takes longer than this. */
const slowMs = 100;
const page = '/page?cpu=1';

async function measure(url) {
  const cookies = await signIn(url, users);
  await clickFor(url, cookies.slice(0, 16), page, 2_000);
  const beganAt = performance.now();
  // Each click has a connection of its own, so that `node:cluster` can choose a worker for it.
  const click = async (path, cookie, dueMs) => {
    const connection = new Connection(url);
    const { status } = await connection.ask(`GET ${path}`, cookie);
    connection.close();
    return status === 200 ? performance.now() - beganAt - dueMs : Number.POSITIVE_INFINITY;
  };
  const [others, blocking] = [[], []];
  for (let at = 0; at < clicks; at += 1) {
    const dueMs = (1_000 * at) / perSecond;
    while (performance.now() - beganAt < dueMs) await sleep(1);
    if (at % blockEvery === 0) blocking.push(click(`/page?cpu=${blockMs}`, cookies[blocking.length], dueMs));
    others.push(click(page, cookies[at % users], dueMs));
  }
  const [waits] = await Promise.all([Promise.all(others), ...blocking]);
  return [waits.filter((ms) => ms > slowMs).length, percentile(waits, 1).toFixed(0)].map(column).join('');
}

const column = (text) => String(text).padStart(16);

export async function benchBlocks() {
  const about = `${clicks} clicks at ${perSecond} a second, beside one in ${blockEvery} that blocks for ${blockMs} ms`;
  printTable(`blocked workers, Node ${process.version}, 2 workers: ${about}`, [
    ['', [`over ${slowMs} ms`, 'slowest, ms'].map(column).join('')],
    ...(await measureSides(measure)),
  ]);
}
