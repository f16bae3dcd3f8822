// The memory of a node that runs the demo, shortly after its start and without users.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { percentile, printTable, startCluster } from './cluster.mjs';

const demo = fileURLToPath(new URL('../../packages/demo/dist/app.js', import.meta.url));
/** V8 returns the garbage of a start within this time. */
const settleMs = 15_000;

const read = (pid, file, field) =>
  Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(readFileSync(`/proc/${pid}/${file}`, 'latin1'))[1]);

export async function benchNodeMemory() {
  const cluster = await startCluster({}, [], null, demo);
  try {
    await sleep(settleMs);
    const { nodes } = await cluster.status();
    const median = (file, field) =>
      percentile(
        nodes.map(({ pid }) => read(pid, file, field)),
        0.5,
      );
    const mib = (field) => `${(median('smaps_rollup', field) / 1024).toFixed(1)} MiB`;
    printTable(`an idle node that runs the demo, median of ${nodes.length}`, [
      ['resident', mib('Rss')],
      ['of that its own (anonymous)', mib('Anonymous')],
      ['threads', String(median('status', 'Threads'))],
    ]);
  } finally {
    await cluster.stop();
  }
}
