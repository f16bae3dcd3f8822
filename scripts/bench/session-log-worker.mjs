// One worker of session-log.mjs: runs the steps that its parent names, and measures the pauses of its event loop.
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import { lowerHelperPriority } from '../../packages/system/dist/thread-priority.js';
import { setWorkerFlags } from '../../packages/worker/dist/process/node-settings.js';
import { startEngine, viewOf, write } from './engine.mjs';
import { watchPauses } from './loop-pauses.mjs';

setWorkerFlags();
lowerHelperPriority();

const [folder, node] = process.argv.slice(2);
let doneView = 0;
const done = ({ number }) => {
  doneView = number;
};
const { engine, log } = startEngine({ folder, node, ring: ['n1', 'n2'], done });
const writesPerTurn = 20;
/** Of every twentieth session, the id: as bytes, so that they do not count as the worker's heap. */
const [sampleEvery, idLength] = [20, 40];
let [sample, sampled] = [Buffer.alloc(0), 0];
const attributes = (bytes) => new Map([['value', Buffer.alloc(bytes, 1)]]);

async function until(isTrue) {
  while (!isTrue()) await sleep(20);
}

const steps = {
  ready: () => until(() => doneView === 1),
  pause: watchPauses(),
  memory() {
    globalThis.gc();
    return { ...process.memoryUsage(), ...log.sizes, sessions: log.own.sessions };
  },
  async fill(sessions, bytes) {
    sample = Buffer.concat(
      [sample.subarray(0, sampled * idLength)],
      (sampled + 1 + Math.floor(sessions / sampleEvery)) * idLength,
    );
    for (let made = 0; made < sessions; made += 1) {
      const id = write(engine, null, attributes(bytes));
      if (made % sampleEvery === 0) sample.write(id, idLength * sampled++, 'latin1');
      if (made % writesPerTurn === 0) await turn();
    }
  },
  /** Writes to random sessions of the sample. It is larger than the cache, which fills up and evicts all the time. */
  async use(forMs, perSecond, bytes) {
    const began = performance.now();
    for (let made = 0; made < (forMs * perSecond) / 1_000; made += 1) {
      const at = idLength * Math.floor(Math.random() * sampled);
      write(engine, sample.toString('latin1', at, at + idLength), attributes(bytes));
      if (made % writesPerTurn === 0) await sleep(Math.max(0, began + (1_000 * made) / perSecond - performance.now()));
    }
  },
  follow: (sessions) => until(() => log.size >= sessions),
  /** Overwrites a few sessions until compaction has moved the newest idle session, and so all older ones. */
  async compact() {
    const ids = Array.from({ length: 4 }, () => write(engine, null, attributes(1)));
    let size = log.sizes.log;
    const marker = write(engine, null, attributes(1));
    const first = log.find(marker).segment;
    while (log.find(marker).segment === first) {
      for (const id of ids) write(engine, id, attributes(4_096));
      await sleep(1);
      size = Math.max(size, log.sizes.log);
    }
    return size;
  },
  async takeOver() {
    engine.enter(viewOf(2, [node]));
    await until(() => doneView === 2 && log.others.length === 0);
  },
};

process.on('message', async ([step, ...args]) => process.send({ result: await steps[step](...args) }));
process.on('disconnect', () => process.exit());
