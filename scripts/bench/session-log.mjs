// What many sessions cost a worker: memory inside and outside the heap, and the longest pause of its event loop while the sessions are
// created, idle, used, compacted and taken over. Two processes run the engine without HTTP: n1 has all sessions, n2 is their buddy.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { ms, printTable } from './cluster.mjs';
import { makeLogFolder } from './engine.mjs';
import { watchPauses } from './loop-pauses.mjs';

const sessions = Number(process.env.SESSIONS ?? 1_000_000);
const bytes = 200;
const [useMs, usesPerSecond] = [30_000, 2_000];
const mib = (count) => `${(count / 2 ** 20).toFixed(0)} MiB`;

function startWorker(folder, node) {
  // One helper thread, as a worker has when there are more nodes than processors.
  const execArgv = ['--expose-gc', '--v8-pool-size=1'];
  const child = fork(new URL('session-log-worker.mjs', import.meta.url), [folder, node], { execArgv });
  const exited = once(child, 'exit');
  const ask = async (...step) => {
    child.send(step);
    const [reply] = await Promise.race([once(child, 'message'), exited.then(() => [null])]);
    if (reply === null) throw new Error(`${node} ended during ${step[0]}`);
    return reply.result;
  };
  const kill = () => {
    child.kill('SIGKILL');
    return exited;
  };
  return { node, ask, kill };
}

const askAll = (workers, step) => Promise.all(workers.map(({ ask }) => ask(step)));

/** The `steal` column of proc_stat(5). Where it grows, the pauses include those of the virtual machine. */
const stolenSeconds = () => Number(readFileSync('/proc/stat', 'latin1').split(/\s+/)[8]) / 100;

/** `ownPause`: of this process, which only waits. Its pauses are those of the machine. */
async function measurePauses(name, workers, ownPause, work) {
  await askAll(workers, 'pause');
  ownPause();
  const [from, stolenBefore] = [performance.now(), stolenSeconds()];
  const result = await work();
  const pauses = await askAll(workers, 'pause');
  printTable(
    `${name}, ${((performance.now() - from) / 1_000).toFixed(1)} s: longest pause by the clock · on a processor`,
    [
      ...pauses.map(({ wallMs, busyMs }, at) => [workers[at].node, `${ms(wallMs)} · ${ms(busyMs)}`]),
      ['an idle process', ms(ownPause().wallMs)],
      ['processor time taken by the hypervisor', `${(stolenSeconds() - stolenBefore).toFixed(1)} s`],
    ],
  );
  return result;
}

async function memoryRow(name, worker, empty) {
  const now = await worker.ask('memory');
  const each = (field) => ((now[field] - empty[field]) / sessions).toFixed(0);
  return [name, ['heapUsed', 'index', 'rss', 'log'].map(each).join(' · ')];
}

export async function benchSessionLog() {
  const folder = makeLogFolder();
  const both = ['n1', 'n2'].map((node) => startWorker(folder, node));
  const [n1, n2] = both;
  const ownPause = watchPauses();
  const measure = (name, workers, work) => measurePauses(name, workers, ownPause, work);
  try {
    await askAll(both, 'ready');
    const empty = await askAll(both, 'memory');
    // The first sessions meet code that is not compiled yet.
    const cold = Math.ceil(sessions / 20);
    for (const [from, to] of [
      [0, cold],
      [cold, sessions],
    ]) {
      await measure(`n1 creates sessions ${from + 1} to ${to}, of ${bytes} bytes`, both, async () => {
        await n1.ask('fill', to - from, bytes);
        await n2.ask('follow', to);
      });
    }
    await measure('idle', both, () => sleep(5_000));
    const rows = [await memoryRow('primary', n1, empty[0]), await memoryRow('buddy', n2, empty[1])];
    await measure(`${usesPerSecond} writes a second to sessions of n1`, both, () =>
      n1.ask('use', useMs, usesPerSecond, bytes),
    );
    rows.push(await memoryRow('primary with a full cache', n1, empty[0]));
    const largest = await measure('n1 compacts its whole log under writes', both, () => n1.ask('compact'));
    const { sessions: had } = await n1.ask('memory');
    await n1.kill();
    await measure('n2 copies all sessions and deletes the log of n1', [n2], () => n2.ask('takeOver'));
    printTable('bytes for each session: heap · index · resident in all · own log', [
      ...rows,
      await memoryRow('buddy after the takeover', n2, empty[1]),
      ['largest size of the log during compaction', mib(largest)],
      ['sessions lost', String(had - (await n2.ask('memory')).sessions)],
    ]);
  } finally {
    await Promise.all(both.map(({ kill }) => kill()));
  }
}
