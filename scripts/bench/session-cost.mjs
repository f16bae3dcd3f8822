// What sessions cost inside one process, without sockets: one attribute of a large session, a log-out everywhere, visitors without a cookie.
import { execFileSync } from 'node:child_process';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { encode, session } from '@limpet/session';
import { printTable } from './cluster.mjs';
import { startEngine, write } from './engine.mjs';

const kilobyte = () => ({ list: Array.from({ length: 40 }, (_, n) => ({ n, text: `entry ${n}` })) });
/** How long each case runs, after a quarter of it to warm up. */
const measureMs = 1_500;

/** One request through `session()`; gives the `Set-Cookie` line, if there was one. */
function run(withSession, cookie, work) {
  let line = '';
  const req = { headers: cookie === '' ? {} : { cookie }, socket: {} };
  const closed = [];
  const res = {
    headersSent: false,
    appendHeader: (_, value) => {
      line = value;
    },
    setHeader() {},
    writeHead() {
      this.headersSent = true;
    },
    end() {
      this.writeHead(200);
      this.writableEnded = true;
    },
    once: (_, listener) => closed.push(listener),
  };
  withSession(req, res, () => work(req.session));
  res.end();
  for (const listener of closed) listener();
  return line.split(';')[0];
}

/** µs of processor time for each request that does `work`, in a session of so many attributes of 1 KB. */
function cost(attributes, work) {
  const withSession = session();
  const cookie = run(withSession, '', (own) => {
    for (let at = 0; at < attributes; at += 1) own[`a${at}`] = kilobyte();
  });
  const loop = (forMs) => {
    const endsAt = performance.now() + forMs;
    let rounds = 0;
    for (; performance.now() < endsAt; rounds += 1) run(withSession, cookie, work);
    return rounds;
  };
  loop(measureMs / 4);
  const before = process.cpuUsage();
  const rounds = loop(measureMs);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / rounds;
}

export function benchAttribute() {
  const change = (own) => {
    own.a0.list[0].n += 1;
  };
  const all = (own) => {
    for (const name of Object.keys(own)) own[name].list[0].n += 1;
  };
  const size = Math.round((100 * encode('a0', kilobyte()).byteLength) / 1024);
  const row = (what, attributes, work) => [what, `${cost(attributes, work).toFixed(1)} µs`];
  printTable(`processor time of a request inside session(); the session of 100 attributes has ${size} KB`, [
    row('100 attributes, none touched', 100, () => {}),
    row('1 attribute, changed', 1, change),
    row('100 attributes, one changed', 100, change),
    row('100 attributes, all changed', 100, all),
  ]);
}

/** One node with so many sessions, two of them of the user who logs out everywhere. */
export async function benchEndAll(sessions = Number(process.env.SESSIONS ?? 100_000)) {
  const { engine, log } = startEngine();
  // The engine's own timers do not keep a process running.
  const running = setInterval(() => {}, 1_000);
  await sleep(100);
  for (let at = 0; at < sessions; at += 1) {
    const user = at % (sessions / 2) === 7 ? 'who leaves' : `user ${at}`;
    const set = new Map([
      ['userId', encode('userId', user)],
      ['cart', encode('cart', [at])],
    ]);
    write(engine, null, set);
  }
  const took = [];
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  for (const user of ['nobody', 'who leaves', 'nobody']) {
    const [from, before] = [performance.now(), process.cpuUsage()];
    const ended = await engine.endAll('userId', encode('userId', user));
    const { user: own, system } = process.cpuUsage(before);
    const [wallMs, cpuMs] = [performance.now() - from, (own + system) / 1e3];
    took.push([
      `sessions.destroyAll('${user}')`,
      `${ended} ended, ${wallMs.toFixed(0)} ms, CPU ${cpuMs.toFixed(0)} ms`,
    ]);
  }
  delay.disable();
  clearInterval(running);
  engine.stop();
  log.close();
  const stillMs = (delay.max / 1e6).toFixed(1);
  printTable(
    `log out everywhere, one node with ${sessions} sessions; its loop stood still for ${stillMs} ms at most`,
    took,
  );
}

/** In a process of its own, whose collector can be called. */
export function benchVisitors() {
  const args = [
    '--expose-gc',
    fileURLToPath(new URL('visitors.mjs', import.meta.url)),
    process.env.REQUESTS ?? '200000',
  ];
  const { requests, sessions, grownBytes } = JSON.parse(execFileSync(process.execPath, args));
  printTable(`${requests.toLocaleString('en')} requests without a cookie`, [
    ['sessions afterwards', String(sessions)],
    ['memory grown', `${grownBytes} bytes`],
  ]);
}
