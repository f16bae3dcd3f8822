// The processor time of one Express 5 app per request: alone, as `node app.js`, and in the nodes of `limpet start`, whose balancer is not
// counted. It has no sessions. Under Node 20 and 22 an app alone pays for what Express does to each request (packages/worker/DESIGN.md).
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { printTable, startCluster } from './cluster.mjs';
import { compareAtFullLoad, loadText } from './write-load.mjs';

const file = fileURLToPath(new URL('session-app.mjs', import.meta.url));

async function startAlone() {
  const child = fork(file, { env: { ...process.env, APP: 'express', PORT: '0' } });
  const [{ port }] = await once(child, 'message');
  return {
    url: `http://127.0.0.1:${port}`,
    hasSessions: false,
    writeEvery: Number.POSITIVE_INFINITY,
    pids: [child.pid],
    stop: () => child.kill(),
  };
}

async function startNodes() {
  const cluster = await startCluster({ APP: 'express' }, ['--nodes', '2'], null, file);
  const { nodes } = await cluster.status();
  return {
    url: cluster.url,
    hasSessions: false,
    writeEvery: Number.POSITIVE_INFINITY,
    pids: nodes.map(({ pid }) => pid),
    stop: cluster.stop,
  };
}

export async function benchExpress() {
  const [alone, inNodes] = [await startAlone(), await startNodes()];
  const costs = await compareAtFullLoad(
    Object.entries({ 'node app.js': alone, 'limpet start app.js, its nodes': inNodes }),
  );
  for (const { stop } of [alone, inNodes]) await stop();
  printTable(
    `processor time per request of an Express app, ${loadText}`,
    [...costs].map(([name, us]) => [name, `${us.toFixed(0)} µs`]),
  );
}
