// The cost of each step that Limpet takes for a request of an unchanged app. In a copy of the build each step gets a switch, and the same
// processes serve the load with it on and off in turn: two starts of one program differ by more than most steps cost.
// NODES, USERS and ROUNDS change the cluster and the load, and STEPS selects steps by a pattern.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, percentile, printTable } from '../cluster.mjs';
import { createLoad } from '../write-load.mjs';
import { copyBuild, ownClone, startLimpet } from './setups.mjs';

const [nodes, users, rounds] = [process.env.NODES ?? 2, process.env.USERS ?? 1_000, process.env.ROUNDS ?? 150].map(
  Number,
);
const connections = Math.min(32, users);

/** The machine's speed drifts, so the rounds of a pair must be close together. */
const shortRounds = { requests: 256, pairs: rounds, settleMs: 2 };
/** For a step that a timer runs: a round spans several of its turns, and the work that the last round has put off is done before it. */
const longRounds = { requests: 2_000, pairs: Math.ceil(rounds / 5), settleMs: 300 };

/** For each step: the processes that take it, a piece of the bundle, and what replaces that piece. `$off` is true while the step is off. */
const steps = {
  'resetting the shared socket': ['workers', 'shared.end(req, head.client);', 'if (!$off) $&'],
  'checking that the response is whole': [
    'workers',
    'if (gate.missingBytes > 0)',
    'if (!$off && gate.missingBytes > 0)',
  ],
  'entering the async context again': ['workers', 'exchanges.runStores(', 'if ($off) this.#callApp(); else $&'],
  'holding the response in the gate, to leave with others': [
    'workers',
    'else if (gated.participant === null ||',
    '$& $off ||',
  ],
  'recording the use of a session that was only read': [
    'workers',
    'request !== null && this.#recordUse(',
    // Without the mark, the response would not leave together with others, and that would be measured instead.
    '($off && request?.current && (request.current.isUsed = true)) || $&',
  ],
  "reading the other workers' logs": [
    'workers',
    '#readLogs(startMs, isExtra, isUrgent) {',
    '$& if ($off) return true;',
    longRounds,
  ],
  'nothing, to show the noise': ['workers', 'get hasOnlyRead() {', '$& if ($off) void 0;'],
  'shortcut: a read does not take the way of a write': ['workers', 'this.#recordUse(', '!$off && $&'],
  'shortcut: the responses to reads leave together': [
    'workers',
    'get mayCommitLater() {',
    '$& if ($off) return this.heldWrite !== null;',
  ],
  'shortcut: the response to a read is not copied': ['workers', 'get hasOnlyRead() {', '$& if ($off) return false;'],
  'shortcut: the cache of request heads': ['front', 'const last = this.#last?.options === options', '$& && !$off'],
  'shortcut: the parser of usual response heads': [
    'front',
    '#readPlain(source, length) {',
    '$& if ($off) return null;',
  ],
};

/** Returns the function that switches one step off, or with null all on. */
function addSwitches(build) {
  const [bundle, switchFile] = [join(build, 'packages/limpet/bundle'), join(build, 'step')];
  const readSwitch = `globalThis.limpetSteps ??= ((fs, file) => (fs.watch(file, () => { limpetSteps.off = Number(fs.readFileSync(file)); }).unref(), { off: -1 }))(process.getBuiltinModule('fs'), ${JSON.stringify(switchFile)});\n`;
  const missing = new Set(Object.keys(steps));
  for (const file of readdirSync(bundle).filter((name) => name.endsWith('.js'))) {
    const original = readFileSync(join(bundle, file), 'utf8');
    let text = original;
    for (const [at, [name, [, piece, replacement]]] of Object.entries(steps).entries()) {
      if (original.includes(piece)) missing.delete(name);
      text = text.replace(piece, replacement.replaceAll('$off', `(limpetSteps.off === ${at})`));
    }
    if (text !== original) writeFileSync(join(bundle, file), readSwitch + text);
  }
  if (missing.size > 0)
    throw new Error(`the build has changed, so these steps cannot be found: ${[...missing].join(', ')}`);
  writeFileSync(switchFile, '-1');
  // In place, so that no process reads an empty file.
  return (name) => writeFileSync(switchFile, String(Object.keys(steps).indexOf(name)).padStart(2), { flag: 'r+' });
}

/** The lower end of the median's 95 % confidence interval, the median, and the upper end. They hold for any distribution. */
function medianWithInterval(values) {
  const margin = Math.min(0.49, 0.98 / Math.sqrt(values.length));
  return [0.5 - margin, 0.5, 0.5 + margin].map((share) => percentile(values, share));
}

export async function benchSteps() {
  const build = copyBuild(ownClone);
  const switchOff = addSwitches(build);
  const setup = await startLimpet({ SESSIONS: 'memory' }, { build, nodes });
  const load = createLoad(setup, users);
  /** The processor time of a request in those processes, in microseconds. */
  const measure = async (where, name, { requests, settleMs }) => {
    switchOff(name);
    await sleep(settleMs);
    const spent = () => setup[where].reduce((sum, pid) => sum + cpuOf(pid), 0);
    const before = spent();
    await load.run(requests, connections, 10);
    return (spent() - before) / requests;
  };
  try {
    await load.run(30_000 + 5_000 * nodes, connections, 2);
    const rows = [];
    for (const [name, [where, , , plan = shortRounds]] of Object.entries(steps)) {
      if (!new RegExp(process.env.STEPS ?? '').test(name)) continue;
      const pairs = [];
      // The first pairs only let V8 compile the other branch.
      for (let round = -Math.ceil(plan.pairs / 10); round < plan.pairs; round += 1) {
        const pair = {};
        for (const side of round % 2 === 0 ? ['on', 'off'] : ['off', 'on'])
          pair[side] = await measure(where, side === 'on' ? null : name, plan);
        if (round >= 0) pairs.push(pair);
      }
      const [low, median, high] = medianWithInterval(pairs.map(({ on, off }) => on - off)).map((us) => us.toFixed(1));
      const [, whole] = medianWithInterval(pairs.map(({ on }) => on));
      const processes = where === 'front' ? 'balancer' : where;
      rows.push([name, `${median.padStart(6)} µs (${low} to ${high}) of ${whole.toFixed(0)} in the ${processes}`]);
    }
    const how = `Node ${process.version}, ${nodes} nodes, ${users} users, one write in ten, medians with their 95 % confidence intervals`;
    printTable(`what a step adds to a request; a shortcut that pays is negative. ${how}`, rows);
  } finally {
    load.close();
    await setup.stop();
  }
}
