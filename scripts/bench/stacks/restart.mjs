// What a stop and a start cost: four nodes of an unchanged Express app with 200 sessions, beside four plain processes of that app. The sides
// take turns. BEFORE=<a built clone> adds that version of Limpet, and ROUNDS changes the number of rounds.
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { stopProcess } from '../../../packages/limpet/dist/drill/compare/server.js';
import { cpuOf, exchange, ms, percentile, printTable } from '../cluster.mjs';
import { copyOtherBuilds } from '../selection.mjs';
import { appFile, copyBuild, ownClone } from './setups.mjs';

const [nodes, sessions] = [4, 200];
const rounds = Number(process.env.ROUNDS ?? 7);
/** A start's CPU time is read this long after the first response, so that work which is only put off counts too. */
const afterMs = 500;
const env = { ...process.env, NODE_ENV: 'production', SESSIONS: 'memory' };

const meanCpuMs = (pids) => pids.reduce((sum, pid) => sum + cpuOf(pid), 0) / pids.length / 1_000;

async function startLimpet(build) {
  const words = `start app.mjs --nodes ${nodes} --port 0 --admin-port 0 --log json`.split(' ');
  const supervisor = spawn(process.execPath, ['packages/limpet/bin/limpet.js', ...words], {
    cwd: build,
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const url = await new Promise((resolve, reject) => {
    supervisor.once('exit', () => reject(new Error('Limpet has ended before it was ready')));
    createInterface(supervisor.stdout).on('line', (line) => {
      const entry = JSON.parse(line);
      if (entry.event === 'ready') resolve(entry.url);
    });
  });
  return { supervisor, url };
}

/** Starts a cluster with its sessions. Each `measure` stops it and starts it again. */
async function openLimpet(build) {
  let { supervisor, url } = await startLimpet(build);
  let cookie;
  for (let user = 0; user < sessions; user += 1)
    [cookie] = (await exchange(url, { method: 'POST', agent: false })).set.split(';');
  const close = () => stopProcess(supervisor, 'SIGTERM');
  const measure = async () => {
    const beganAt = performance.now();
    await close();
    const stopMs = performance.now() - beganAt;
    ({ supervisor, url } = await startLimpet(build));
    const { text } = await exchange(url, { cookie, agent: false });
    const bothMs = performance.now() - beganAt;
    if (JSON.parse(text).count !== 1) throw new Error('the restart has lost a session');
    await sleep(afterMs);
    const { pid } = supervisor;
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim().split(' ');
    const isWorker = (child) => readFileSync(`/proc/${child}/cmdline`, 'latin1').includes('app.mjs');
    return {
      'a stop': stopMs,
      'a stop, and a start until the first response': bothMs,
      'CPU time of a worker': meanCpuMs(children.filter(isWorker)),
      'CPU time of the supervisor': meanCpuMs([pid]),
      'CPU time of the balancer': meanCpuMs(children.filter((child) => !isWorker(child))),
    };
  };
  return { measure, close };
}

async function measurePlain(build) {
  const beganAt = performance.now();
  const apps = Array.from({ length: nodes }, () =>
    fork(join(build, 'app.mjs'), { env: { ...env, PORT: '0' }, silent: true }),
  );
  const [[{ port }]] = await Promise.all(apps.map((app) => once(app, 'message')));
  await exchange(`http://127.0.0.1:${port}`, { agent: false });
  const startMs = performance.now() - beganAt;
  await sleep(afterMs);
  const cpuMs = meanCpuMs(apps.map(({ pid }) => pid));
  await Promise.all(apps.map((app) => stopProcess(app, 'SIGKILL')));
  return { 'a start until the first response': startMs, 'CPU time of a process': cpuMs };
}

export async function benchRestart() {
  const own = copyBuild(ownClone);
  const sides = [{ name: 'plain Node', measure: () => measurePlain(own), results: [] }];
  try {
    for (const [name, build] of [['Limpet', own], ...copyOtherBuilds(appFile)])
      sides.push({ name, ...(await openLimpet(build)), results: [] });
    for (let round = 0; round < rounds; round += 1) for (const side of sides) side.results.push(await side.measure());
  } finally {
    for (const side of sides) await side.close?.();
  }
  for (const { name, results } of sides) {
    const rows = Object.keys(results[0]).map((figure) => {
      const values = results.map((result) => result[figure]);
      return [figure, `${ms(percentile(values, 0.5))} (${values.map(Math.round).join(' ')})`];
    });
    printTable(`${name}, Node ${process.version}, ${nodes} processes: median (each round)`, rows);
  }
}
