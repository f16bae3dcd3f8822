// Users arrive at once, each on a new connection, and click without a pause. If all were served in turn, each click would take the fair wait:
// the number of users divided by the clicks a second. Beside them, a WebSocket and an upload begin five times a second.
// The last column says how many more connections the workers have in the middle of the crowd than before it.
import { setTimeout as sleep } from 'node:timers/promises';
import { countOpenFiles, percentile, printTable } from '../cluster.mjs';
import { Connection, clickFor, signIn } from './client.mjs';
import { measureSides } from './sides.mjs';

const [users, page] = [500, '/page?cpu=1'];

const upgrade =
  'connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n';
const upload = `content-length: 100000\r\n\r\n${'x'.repeat(100_000)}`;
/** A side that has served nothing for this long after the crowd's end is given up. */
const hangMs = 60_000;
const forMs = 12_000;

/** The waits of WebSockets and uploads that begin during `forMs`. That of a failed one is infinite. */
async function visitFor(url, cookies) {
  const visit = async (target, rest, status, cookie) => {
    const [connection, beganAt] = [new Connection(url), performance.now()];
    const response = await connection.ask(target, cookie, rest);
    connection.close();
    return response.status === status ? performance.now() - beganAt : Number.POSITIVE_INFINITY;
  };
  const visits = [];
  for (const endsAt = performance.now() + forMs; performance.now() < endsAt; await sleep(200)) {
    const cookie = cookies[visits.length % cookies.length];
    visits.push(visit('GET /socket', upgrade, 101, cookie), visit('POST /', upload, 200, cookie));
  }
  return Promise.all(visits);
}

async function measure(url, workers) {
  const cookies = await signIn(url, users);
  // The site has been serving, so its code is compiled.
  await clickFor(url, cookies.slice(0, 16), page, 3_000);
  const filesBefore = countOpenFiles(workers);
  const opened = sleep(forMs / 2).then(() => countOpenFiles(workers) - filesBefore);
  const load = Promise.all([clickFor(url, cookies, page, forMs), visitFor(url, cookies)]);
  const result = await Promise.race([load, sleep(forMs + hangMs, null, { ref: false })]);
  if (result === null) {
    await Promise.race([load, sleep(1_000)]);
    return `some users still wait after ${(forMs + hangMs) / 1_000} s`;
  }
  const [{ waits, failed, tookMs }, visits] = result;
  if (waits.length === 0) return `no click was served, and ${failed} failed`;
  const perSecond = (1_000 * waits.length) / tookMs;
  const [fairMs, slowestMs] = [(1_000 * users) / perSecond, percentile(waits, 1)];
  const figures = [slowestMs.toFixed(0), fairMs.toFixed(0), `${(slowestMs / fairMs).toFixed(1)} ×`];
  const others = visits.every(Number.isFinite) ? percentile(visits, 1).toFixed(0) : 'some fail';
  return [...figures, perSecond.toFixed(0), failed, others, await opened].map(column).join('');
}

const column = (text) => String(text).padStart(12);

export async function benchCrowd() {
  const head = ['slowest, ms', 'fair, ms', 'ratio', 'clicks/s', 'failed', 'others, ms', 'connections']
    .map(column)
    .join('');
  printTable(`a crowd with HTTPS, Node ${process.version}, 2 workers: ${users} users, pages of 1 ms`, [
    ['', head],
    ...(await measureSides(measure)),
  ]);
}
