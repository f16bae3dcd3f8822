// What thousands of connections that are held without use cost everybody else, and the balancer in memory.
// HELD: how many connections; each is of one kind in turn. ROUNDS: pairs of quiet and held, one after the other.
import { fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { cpuOf, exchange, makeUser, ms, percentile, printTable, startCluster } from './cluster.mjs';

const held = Number(process.env.HELD ?? 2_000);
const rounds = Number(process.env.ROUNDS ?? 3);
const users = 50;
/** Requests per second, the same with and without the held ones. */
const rate = 200;
const loadMs = 12_000;
const program = fileURLToPath(new URL('../../test/fixtures/held-clients.mjs', import.meta.url));

/** Resident memory in bytes. */
const memoryOf = (pid) => Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) * 1024;

/** The process's limit of open files, as the kernel has it. */
const openFilesMax = () => Number(/^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]);

async function hold(port, kinds) {
  const child = fork(program, [JSON.stringify({ port, ...kinds })], { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  let told = {};
  child.on('message', (message) => {
    told = { ...told, ...message };
  });
  const ended = new Promise((resolve) => child.once('exit', resolve));
  while (told.held !== true) await sleep(20);
  return {
    get told() {
      return told;
    },
    async end() {
      child.send('end');
      await ended;
    },
  };
}

/** A request every 1/rate s; latencies from when each was due. */
async function load(url, agent, people) {
  const took = [];
  let failed = 0;
  const began = performance.now();
  const running = [];
  for (let at = 0; performance.now() - began < loadMs; ) {
    const due = began + (at * 1_000) / rate;
    if (performance.now() < due) {
      await sleep(1);
      continue;
    }
    const { cookie } = people[at % people.length];
    at += 1;
    running.push(
      exchange(new URL('/api/counter', url), { cookie, agent })
        .then(({ status }) => {
          took.push(performance.now() - due);
          if (status !== 200) failed += 1;
        })
        .catch(() => {
          failed += 1;
        }),
    );
  }
  await Promise.all(running);
  return { took, failed };
}

export async function benchSlowClients() {
  if (openFilesMax() < held + 500) {
    console.error(
      `slow-clients: ${held} connections need more open files than ${openFilesMax()}: ulimit -n ${held + 500}`,
    );
    process.exitCode = 1;
    return;
  }
  const cluster = await startCluster({}, ['--nodes', '2', '--connections', String(held + 1_000)]);
  const [{ pid }] = (await cluster.status()).balancers;
  const port = Number(new URL(cluster.url).port);
  const agent = new Agent({ keepAlive: true, maxSockets: users });
  const people = await Promise.all(Array.from({ length: users }, () => makeUser(cluster.url, agent)));
  await load(cluster.url, agent, people);

  // The load has already allocated its memory, so any growth comes from the idle connections.
  const before = memoryOf(pid);
  const idle = await hold(port, { idle: held });
  await sleep(2_000);
  const perIdle = (memoryOf(pid) - before) / held;
  await idle.end();

  const rows = [];
  const all = { quiet: [], held: [] };
  let failed = 0;
  for (let round = 0; round < rounds; round += 1) {
    const cpu = cpuOf(pid);
    const quiet = await load(cluster.url, agent, people);
    const quietCpu = cpuOf(pid) - cpu;
    const quarter = Math.floor(held / 4);
    const clients = await hold(port, { idle: quarter, heads: quarter, bodies: quarter, readers: quarter, again: true });
    const busy = cpuOf(pid);
    const loaded = await load(cluster.url, agent, people);
    const heldCpu = cpuOf(pid) - busy;
    const { open, cut } = clients.told;
    await clients.end();
    await sleep(1_000);
    failed += quiet.failed + loaded.failed;
    all.quiet.push(...quiet.took);
    all.held.push(...loaded.took);
    const say = ({ took }, used) =>
      `p50 ${ms(percentile(took, 0.5))} · p99 ${ms(percentile(took, 0.99))} · balancer ${((used / loadMs) * 0.1).toFixed(0)} %`;
    rows.push([`round ${round + 1}, quiet`, say(quiet, quietCpu)]);
    rows.push([`round ${round + 1}, held`, say(loaded, heldCpu)]);
    rows.push(['  open at its end · cut off meanwhile', `${JSON.stringify(open)} · ${JSON.stringify(cut)}`]);
  }
  agent.destroy();
  await cluster.stop();
  const ratio = percentile(all.held, 0.99) / percentile(all.quiet, 0.99);
  printTable(
    `${held} held connections (a quarter each: idle, heads and bodies that drip, readers that stall), ${rate} requests/s beside them`,
    [
      ...rows,
      ['p99 of all rounds: held ÷ quiet', ratio.toFixed(2)],
      ['failed requests of good clients', String(failed)],
      [`memory of the balancer per idle connection (${held})`, `${(perIdle / 1024).toFixed(1)} KB`],
    ],
  );
}
