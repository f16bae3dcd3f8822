// Balancers side by side in one run: what each request costs in processor time of the balancer's own processes, on one processor,
// while the load and the nodes run on another. Writes the table, the raw figures and a picture when OUT names a folder.
// ONLY and ROWS are patterns that select contenders and rows.
import { execFileSync, fork } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, release } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { percentile } from '../cluster.mjs';
import { drawCosts } from './chart.mjs';
import { contenders } from './contenders.mjs';
import { describe } from './table.mjs';

const seconds = Number(process.env.SECONDS ?? 0.5);
const rounds = Number(process.env.ROUNDS ?? 11);
const only = new RegExp(process.env.ONLY ?? '');
const wantedRows = new RegExp(process.env.ROWS ?? '');
const small = {
  warmUp: 15_000,
  path: '/',
  method: 'GET',
  connections: 64,
  reconnect: false,
  browser: false,
  tls: false,
  external: false,
};
export const rows = {
  'small answer': small,
  'heads of a browser': { ...small, browser: true },
  '10 KB answer': { ...small, path: '/10k' },
  '1 MB answer': { ...small, path: '/1m', connections: 8, warmUp: 300 },
  'POST with 1 KB': { ...small, method: 'POST' },
  'new connection each': { ...small, reconnect: true },
  '1,000 connections': { ...small, connections: 1_000 },
  'TLS, small answer': { ...small, tls: true },
  'external upstreams': { ...small, external: true },
};

/** All threads of these processes run on this processor only. False: there is one processor, or no `taskset`. */
function pin(pids, processor) {
  if (availableParallelism() < 2) return false;
  try {
    for (const pid of pids) execFileSync('taskset', ['-acp', String(processor), String(pid)], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/** Processor time of all threads of a process so far, in microseconds. The ticks of `/proc/…/stat` are too coarse for a short round. */
const cpuOf = (pid) =>
  readdirSync(`/proc/${pid}/task`).reduce(
    (sum, thread) => sum + Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1'), 10) / 1_000,
    0,
  );

const memoryOf = (pids) =>
  pids.reduce(
    (sum, pid) => sum + Number(execFileSync('ps', ['-o', 'rss=', '-p', String(pid)], { encoding: 'utf8' })),
    0,
  ) / 1024;

const ask = (client, job) =>
  new Promise((resolve) => {
    client.once('message', resolve);
    client.send(job);
  });

async function cookiesFor(one, count) {
  if (one.signIn === undefined) return Array.from({ length: count }, (_, at) => `JSESSIONID=user-${at}`);
  const cookies = [];
  while (cookies.length < count) cookies.push(await one.signIn());
  return cookies;
}

async function measure(client, one, { path, method, connections, reconnect, browser, tls }, forSeconds) {
  const origin = `${tls ? 'https' : 'http'}://127.0.0.1:${one.port}`;
  const cookies = one.cookies.slice(0, connections);
  const before = one.pids.map(cpuOf);
  const began = performance.now();
  const { requests, failed, p50Us, p99Us } = await ask(client, {
    origin,
    path,
    method,
    cookies,
    seconds: forSeconds,
    reconnect,
    browser,
  });
  const spent = one.pids.reduce((sum, pid, at) => sum + cpuOf(pid) - before[at], 0);
  const perSecond = (1000 * requests) / (performance.now() - began);
  return { requests, cpuUs: spent / requests, perSecond, p50Us, p99Us, failed, memoryMb: memoryOf(one.pids) };
}

/** By requests, not by time: V8 optimizes a function after so many calls, and its compiler's time would count as the requests'. */
async function warmUp(client, one, job) {
  for (let left = job.warmUp; left > 0; ) left -= (await measure(client, one, job, 1)).requests;
}

/** Failures are added up: a median would hide those of a single round. */
const summarize = (results) => ({ ...medians(results), failed: results.reduce((sum, { failed }) => sum + failed, 0) });

const medians = (results) =>
  Object.fromEntries(
    Object.keys(results[0]).map((name) => [
      name,
      percentile(
        results.map((one) => one[name]),
        0.5,
      ),
    ]),
  );

/** All contenders run at once and are loaded in turn, in many short rounds, so that other work on the machine affects all alike. */
async function runRows(client, { tls = false, external = false }, report) {
  const jobs = Object.entries(rows).filter(
    ([row, job]) => job.tls === tls && job.external === external && wantedRows.test(row),
  );
  if (jobs.length === 0) return;
  const standing = new Map();
  for (const [name, start] of Object.entries(contenders)) {
    if (!only.test(name)) continue;
    const one = await start({ tls, external });
    if (one === null) report.missing.add(name);
    else standing.set(name, one);
  }
  try {
    for (const one of standing.values()) {
      one.cookies = await cookiesFor(one, Math.max(small.connections, ...jobs.map(([, job]) => job.connections)));
      report.pinned = pin(one.pids, 0) && pin([...one.others.map(({ child }) => child.pid), client.pid], 1);
    }
    for (const [row, job] of jobs) {
      const all = new Map([...standing.keys()].map((name) => [name, []]));
      for (const one of standing.values()) await warmUp(client, one, job);
      for (let round = 0; round < rounds; round += 1) {
        for (const [name, one] of standing) all.get(name).push(await measure(client, one, job, seconds));
      }
      await ask(client, 'close');
      report.rows[row] = Object.fromEntries([...all].map(([name, results]) => [name, summarize(results)]));
      process.stderr.write(`${row}: done\n`);
    }
  } finally {
    for (const one of standing.values()) await one.stop();
  }
}

export async function benchProxies() {
  const client = fork(fileURLToPath(new URL('client.mjs', import.meta.url)));
  const machine = `${cpus()[0]?.model}, ${availableParallelism()} processors, Linux ${release()}, Node ${process.versions.node}`;
  const report = { machine, seconds, rounds, pinned: false, missing: new Set(), rows: {} };
  for (const setup of [{}, { tls: true }, { external: true }]) await runRows(client, setup, report);
  client.disconnect();
  const text = describe(report);
  console.log(`\n${text}`);
  if (!process.env.OUT) return;
  mkdirSync(process.env.OUT, { recursive: true });
  writeFileSync(join(process.env.OUT, 'proxies.md'), text);
  writeFileSync(
    join(process.env.OUT, 'proxies.json'),
    `${JSON.stringify({ ...report, missing: [...report.missing] }, null, 2)}\n`,
  );
  writeFileSync(join(process.env.OUT, 'proxies.svg'), drawCosts(report.rows['small answer']));
}
