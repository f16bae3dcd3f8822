// Runs in the host of sleep.mjs: `node first-visitor.mjs <rounds> <app's service> <service of files>`. Prints the samples as JSON.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const [rounds, app, files] = process.argv.slice(2);
const port = 3999;
const pollMs = 5;

async function get(client, url) {
  const [response] = await once(client.get(url, { agent: false }), 'response');
  await text(response);
  if (response.statusCode !== 200) throw new Error(`${url} has responded with ${response.statusCode}`);
}

async function untilAsleep() {
  const readStates = () =>
    execFileSync('systemctl', ['show', '--value', '-p', 'ActiveState', app, files], { encoding: 'utf8' });
  while (!/^(?:inactive\s+)+$/.test(readStates())) await sleep(500);
}

async function wake(name) {
  const beganMs = performance.now();
  await get(https, `https://${name}.test/`);
  const waitMs = performance.now() - beganMs;
  const usage = readFileSync(`/sys/fs/cgroup/system.slice/${name}.service/cpu.stat`, 'latin1');
  return { waitMs, cpuMs: Number(/^usage_usec (\d+)/.exec(usage)[1]) / 1_000 };
}

async function startNode() {
  const beganMs = performance.now();
  const env = { PATH: process.env.PATH, NODE_ENV: 'production', PORT: port };
  const child = spawn('node', ['app.mjs'], { cwd: `/srv/${app}`, env, stdio: 'ignore' });
  const isRefused = (error) => error.code === 'ECONNREFUSED' || Promise.reject(error);
  while (await get(http, `http://127.0.0.1:${port}/`).catch(isRefused)) await sleep(pollMs);
  const waitMs = performance.now() - beganMs;
  const tasks = readdirSync(`/proc/${child.pid}/task`).map((task) => `/proc/${child.pid}/task/${task}/schedstat`);
  const cpuMs = tasks.reduce((sum, file) => sum + Number.parseInt(readFileSync(file, 'latin1'), 10) / 1e6, 0);
  child.kill();
  await once(child, 'exit');
  return { waitMs, cpuMs };
}

const sides = { node: startNode, app: () => wake(app), files: () => wake(files) };
const samples = { node: [], app: [], files: [] };
// The first round warms this process up, and fills the compile caches.
for (let round = 0; round <= Number(rounds); round += 1)
  for (const [side, measure] of Object.entries(sides)) {
    await untilAsleep();
    const sample = await measure();
    if (round > 0) samples[side].push(sample);
  }
console.log(JSON.stringify(samples));
