// The cost of each step that Limpet takes for a request of an unchanged app. In a copy of the build each step gets a switch, and the same
// processes serve the load with it on and off in turn: two starts of one program differ by more than most steps cost.
// NODES, USERS and ROUNDS change the cluster and the load, and STEPS selects steps by a pattern.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, percentile, printTable } from '../cluster.mjs';
import { createLoad } from '../write-load.mjs';
import { copyBuild, ownClone, startLimpet } from './setups.mjs';

const [nodes, users, rounds] = [process.env.NODES ?? 2, process.env.USERS ?? 1_000, process.env.ROUNDS ?? 21].map(
  Number,
);
const [requests, connections] = [1_000, Math.min(32, users)];

/** For each step: the processes that take it, a piece of the bundle, and what replaces that piece. `$off` is true while the step is off. */
const steps = {
  'resetting the shared socket': ['workers', 'shared.end(req, head.client);', 'if (!$off) $&'],
  'checking that the response is whole': [
    'workers',
    'if (gate.missingBytes > 0)',
    'if (!$off && gate.missingBytes > 0)',
  ],
  'entering the async context again': ['workers', 'exchanges.runStores(', 'if ($off) this.#callApp(); else $&'],
  'holding the response in the gate': ['workers', 'else if (gated.participant === null ||', '$& $off ||'],
  'recording the use of a session that was only read': [
    'workers',
    'request !== null && this.#recordUse(',
    '$off || $&',
  ],
  "reading the other workers' logs": [
    'workers',
    '#readLogs(startMs, isExtra, isUrgent) {',
    '$& if ($off) return true;',
  ],
  'shortcut: a read does not take the way of a write': ['workers', 'this.#recordUse(', '!$off && $&'],
  'shortcut: the responses to reads leave together': [
    'workers',
    'get mayCommitLater() {',
    '$& if ($off) return this.heldWrite !== null;',
  ],
  'shortcut: the response to a read is not copied': ['workers', 'get hasOnlyRead() {', '$& if ($off) return false;'],
  'shortcut: a known session is not verified and ranked': [
    'workers',
    'findServed(text, view) {',
    '$& if ($off) return null;',
  ],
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
  const readSwitch = `globalThis.limpetSteps ??= (setInterval(() => { limpetSteps.off = Number(process.getBuiltinModule('fs').readFileSync(${JSON.stringify(switchFile)})); }, 20).unref(), { off: -1 });\n`;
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
  return (name) => writeFileSync(switchFile, String(Object.keys(steps).indexOf(name)));
}

export async function benchSteps() {
  const build = copyBuild(ownClone);
  const switchOff = addSwitches(build);
  switchOff(null);
  const setup = await startLimpet({ SESSIONS: 'memory' }, { build, nodes });
  const load = createLoad(setup, users);
  /** The processor time of a request in those processes, in microseconds. */
  const measure = async (where, name) => {
    switchOff(name);
    await sleep(40);
    // Work that the last round has put off is done here.
    await load.run(requests / 5, connections, 10);
    const spent = () => setup[where].reduce((sum, pid) => sum + cpuOf(pid), 0);
    const before = spent();
    await load.run(requests, connections, 10);
    return (spent() - before) / requests;
  };
  try {
    await load.run(15_000 * nodes, connections, 2);
    const rows = [];
    for (const [name, [where]] of Object.entries(steps)) {
      if (!new RegExp(process.env.STEPS ?? '').test(name)) continue;
      const pairs = [];
      // The first pairs only let V8 compile the other branch.
      for (let round = -4; round < rounds; round += 1)
        pairs[round] = [await measure(where, null), await measure(where, name)];
      const costs = pairs.map(([on, off]) => on - off);
      const [low, median, high] = [0.25, 0.5, 0.75].map((share) => percentile(costs, share).toFixed(1));
      const whole = percentile(
        pairs.map(([on]) => on),
        0.5,
      ).toFixed(0);
      rows.push([
        name,
        `${median.padStart(6)} µs of ${whole} in the ${where === 'front' ? 'balancer' : where} (quartiles ${low} and ${high})`,
      ]);
    }
    const how = `Node ${process.version}, ${nodes} nodes, ${users} users, one write in ten, medians of ${rounds} pairs of rounds`;
    printTable(`what a step adds to a request; a shortcut that pays is negative. ${how}`, rows);
  } finally {
    load.close();
    await setup.stop();
  }
}
