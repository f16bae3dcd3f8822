// The throughput of `--store buddy` against `--store memory`, with one write to the session per request. A second cluster with `buddy`
// shows how much two equal clusters differ on this machine.
import { fileURLToPath } from 'node:url';
import { printTable, startCluster } from './cluster.mjs';
import { compareThroughput, throughputText } from './write-load.mjs';

const app = fileURLToPath(new URL('session-app.mjs', import.meta.url));
const stores = { buddy: 'buddy', memory: 'memory', control: 'buddy' };

export async function benchBuddy() {
  const setups = new Map();
  try {
    for (const [name, store] of Object.entries(stores))
      setups.set(name, await startCluster({ SESSIONS: 'limpet' }, ['--nodes', '2', '--store', store], null, app));
    const perSecond = await compareThroughput(setups);
    const share = (other) => `${((100 * perSecond.get('buddy')) / perSecond.get(other)).toFixed(0)} %`;
    printTable(`requests per second of an Express app that writes to its session, ${throughputText}`, [
      ['buddy', perSecond.get('buddy').toFixed(0)],
      ['buddy, of memory (both write the log)', share('memory')],
      ['buddy, of a second cluster with buddy', share('control')],
    ]);
  } finally {
    for (const { stop } of setups.values()) await stop();
  }
}
