// What every part of the bench does: start a cluster, make users, load it, read processor time.
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { request } from 'node:http';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import * as launcher from '../../test/support/cluster.ts';

const run = promisify(execFile);
export const app = launcher.counterApp;

export const percentile = (values, share) =>
  [...values].sort((a, b) => a - b)[Math.ceil(values.length * share) - 1] ?? Number.NaN;
export const ms = (value) => `${value.toFixed(value < 10 ? 2 : 1)} ms`;

export function printTable(title, rows) {
  console.log(`\n${title}`);
  for (const [name, value] of rows) console.log(`  ${name.padEnd(52)} ${value}`);
}

/** The processor time of a process's threads so far, in microseconds. The scheduler counts nanoseconds, where /proc/<pid>/stat has 10 ms. */
export const cpuOf = (pid) =>
  readdirSync(`/proc/${pid}/task`).reduce(
    (us, thread) => us + Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1'), 10) / 1_000,
    0,
  );

/** Processor time and wake-ups of all threads. The ticks of /proc/<pid>/stat are too coarse for so little time. */
export function usageOf(pids) {
  const usage = { cpuMs: 0, wakeUps: 0 };
  for (const pid of pids) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const read = (name) => readFileSync(`/proc/${pid}/task/${thread}/${name}`, 'latin1');
      usage.cpuMs += Number(read('schedstat').split(' ')[0]) / 1e6;
      usage.wakeUps += Number(/^voluntary_ctxt_switches:\s*(\d+)/m.exec(read('status'))[1]);
    }
  }
  return usage;
}

/** A rise of this number shows the connections that the processes have got, and still have. */
export const countOpenFiles = (pids) => pids.reduce((sum, pid) => sum + readdirSync(`/proc/${pid}/fd`).length, 0);

/** Pss divides a page among the processes that share it, such as those of Node's own code. */
export const pssMb = (pid) =>
  Number(/^Pss:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1'))[1]) / 1024;

export const residentMb = (pid) =>
  Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))[1]) / 1024;

/**
 * Starts a cluster with the tests' launcher. `file` is the app, or null if there are only upstreams. `bin` is the command of another
 * installation. `folder` is the working directory. `through` is a command that runs the supervisor.
 */
export async function startCluster(
  env = {},
  flags = [],
  folder = null,
  file = app,
  bin = launcher.limpetBin,
  through = [],
) {
  const counts = ['--nodes', '--balancers'];
  const [nodes, balancers] = counts.map((flag) =>
    flags.includes(flag) ? Number(flags[flags.indexOf(flag) + 1]) : undefined,
  );
  const cluster = await launcher.startCluster({
    app: file,
    nodes,
    balancers,
    flags: flags.filter((word, at) => !counts.includes(word) && !counts.includes(flags[at - 1])),
    // The programs that Limpet is compared with get this process's environment.
    env: { NODE_ENV: process.env.NODE_ENV, ...env },
    folder: folder ?? undefined,
    through: ([node, , ...words]) => [...through, node, bin, ...words],
  });
  const command = (...words) => run(process.execPath, [bin, ...words, '--run-dir', cluster.runDir]);
  const { url, supervisor, status, stop } = cluster;
  return { url, pid: supervisor.pid, command, status, whole: () => cluster.settled(), stop };
}

/** One exchange; resolves with the status, the first and all lines of Set-Cookie, and the body. `agent` may be a `BrowserAgent`. */
export function exchange(target, { method = 'GET', cookie, agent, headers, signal }) {
  if (agent?.exchange) return agent.exchange(target, { method, cookie });
  return new Promise((resolve, reject) => {
    const outgoing = request(
      target,
      { method, agent, signal, headers: { ...headers, ...(cookie ? { cookie } : {}), 'content-length': 0 } },
      (incoming) => {
        let text = '';
        incoming.setEncoding('utf8').on('data', (piece) => {
          text += piece;
        });
        const sets = incoming.headers['set-cookie'] ?? [];
        incoming.on('end', () => resolve({ status: incoming.statusCode, set: sets[0], sets, text }));
        incoming.on('error', reject);
      },
    );
    outgoing.on('error', reject);
    outgoing.end();
  });
}

export async function makeUser(url, agent) {
  const { set, text } = await exchange(new URL('/api/counter', url), { method: 'POST', agent });
  return { cookie: set.split(';')[0], node: JSON.parse(text).node };
}

const sentAtOnce = 8;

/**
 * A request every 1/rate s until `ended()`, whether or not those before it were answered, one in four of them a write.
 * Latencies in milliseconds count from when each was due.
 */
export async function steadyLoad(url, users, rate, ended, agent) {
  const took = [];
  let failed = 0;
  const target = new URL(url);
  const ask = async (at, due) => {
    const user = users[at % users.length];
    const method = at % 4 === 0 ? 'POST' : 'GET';
    const { status } = await exchange(target, { method, cookie: user.cookie, agent });
    took.push({ due, ms: performance.now() - due });
    if (status !== 200) failed += 1;
  };
  const running = new Set();
  const began = performance.now();
  for (let at = 0; !ended();) {
    const due = began + (at * 1_000) / rate;
    if (performance.now() < due) {
      await sleep(1);
      continue;
    }
    const one = ask(at, due).catch(() => {
      failed += 1;
    });
    running.add(one);
    void one.then(() => running.delete(one));
    at += 1;
    // While it is behind, this loop would otherwise keep the responses from being read, and that time would count as their wait.
    if (at % sentAtOnce === 0) await nextTurn();
  }
  await Promise.all(running);
  return { took, failed };
}
