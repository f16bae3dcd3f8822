// The app of the benchmarks in two workers of node:cluster. Sends its port and the pids of all three processes.
import cluster from 'node:cluster';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

cluster.setupPrimary({ exec: fileURLToPath(new URL('../session-app.mjs', import.meta.url)) });
const workers = [cluster.fork(), cluster.fork()];
const [[{ port }]] = await Promise.all(workers.map((worker) => once(worker, 'listening')));
process.send({ port, workers: workers.map((worker) => worker.process.pid) });
