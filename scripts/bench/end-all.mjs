// What a sign-out everywhere costs inside one process, without sockets.
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { encode } from '@limpet/session';
import { printTable } from './cluster.mjs';
import { startEngine, write } from './engine.mjs';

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
