// Loads one address in a closed loop: each connection sends its next request when the last response is complete. The parent controls
// this process by messages. It runs for the whole benchmark, so its JIT warms up only once.
import { createHistogram } from 'node:perf_hooks';
import { Client } from 'undici';
import { pageView } from './browser.mjs';

const body = Buffer.alloc(1024, 'x');

function load({ origin, path, method, cookies, seconds, reconnect, browser }) {
  const took = createHistogram();
  const endsAt = performance.now() + seconds * 1000;
  let failed = 0;
  const clients = cookies.map((cookie) => {
    const client = new Client(origin, { pipelining: 1, connect: { rejectUnauthorized: false } });
    const headers = { cookie, accept: 'text/html', 'user-agent': 'limpet-bench' };
    const heads = browser ? pageView(origin, cookie) : [{ path, headers }];
    const requests = heads.map((head) => ({ ...head, method, reset: reconnect, ...(method === 'POST' && { body }) }));
    let sent = 0;
    return new Promise((resolve) => {
      const next = () => {
        if (performance.now() >= endsAt) return client.destroy().then(resolve);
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

process.on('message', async (job) => process.send(await load(job)));
