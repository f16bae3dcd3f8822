// Runs the app that its argument names in two workers of node:cluster. Sends its port and the pids of all three processes.
import cluster from 'node:cluster';
import { once } from 'node:events';

cluster.setupPrimary({ exec: process.argv[2] });
const workers = [cluster.fork(), cluster.fork()];
const [[{ port }]] = await Promise.all(workers.map((worker) => once(worker, 'listening')));
process.send({ port, workers: workers.map((worker) => worker.process.pid) });
