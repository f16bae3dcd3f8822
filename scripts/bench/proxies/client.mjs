// Loads one address in a closed loop: each connection sends its next request when the last response is complete. The parent controls
// this process by messages. It runs for the whole benchmark, so its JIT warms up only once.
import { createHistogram } from 'node:perf_hooks';
import { Client } from 'undici';
import { pageView } from './browser.mjs';

const body = Buffer.alloc(1024, 'x');

/** By origin. Connections stay open between the rounds of a row, so that only the row that is about new connections measures them. */
const kept = new Map();

function connectionsTo(origin, count) {
  if (!kept.has(origin)) kept.set(origin, []);
  const clients = kept.get(origin);
  const options = { pipelining: 1, keepAliveTimeout: 60_000, connect: { rejectUnauthorized: false } };
  while (clients.length < count) clients.push(new Client(origin, options));
  return clients;
}

async function closeAll() {
  await Promise.all([...kept.values()].flat().map((client) => client.destroy()));
  kept.clear();
  return 'closed';
}

function load({ origin, path, method, cookies, seconds, reconnect, browser }) {
  const took = createHistogram();
  const endsAt = performance.now() + seconds * 1000;
  let failed = 0;
  const connections = connectionsTo(origin, cookies.length);
  const clients = cookies.map((cookie, at) => {
    const client = connections[at];
    const headers = { cookie, accept: 'text/html', 'user-agent': 'limpet-bench' };
    const heads = browser ? pageView(origin, cookie) : [{ path, headers }];
    const requests = heads.map((head) => ({ ...head, method, reset: reconnect, ...(method === 'POST' && { body }) }));
    let sent = 0;
    return new Promise((resolve) => {
      const next = () => {
        if (performance.now() >= endsAt) return resolve();
        const began = performance.now();
        const end = () => {
          took.record(Math.max(1, Math.round((performance.now() - began) * 1000)));
          next();
        };
        client.dispatch(requests[sent++ % requests.length], {
          onRequestStart() {},
          onResponseStart(_controller, status) {
            if (status !== 200) failed += 1;
          },
          onResponseData() {},
          onResponseEnd: end,
          onResponseError() {
            failed += 1;
            end();
          },
        });
      };
      next();
    });
  });
  return Promise.all(clients).then(() => ({
    requests: took.count,
    failed,
    p50Us: took.percentile(50),
    p99Us: took.percentile(99),
  }));
}

process.on('message', async (job) => process.send(await (job === 'close' ? closeAll() : load(job))));
