// What adoption costs the workers of an unchanged Express app, beside workers whose memory store only appends each `set` to a file.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { printTable, startCluster } from '../cluster.mjs';
import { compareAtFullLoad, loadText } from '../write-load.mjs';

const file = fileURLToPath(new URL('../session-app.mjs', import.meta.url));

export async function benchAdopted() {
  const folder = mkdtempSync('/dev/shm/limpet-bench-');
  const variants = {
    adopted: [{ SESSIONS: 'memory' }, []],
    appending: [{ SESSIONS: 'appending', APPEND_TO: join(folder, 'sets') }, ['--adopt-sessions', 'off']],
  };
  const loads = { 'one write in ten': 10, 'writes only': 1 };
  const setups = new Map();
  try {
    for (const [load, writeEvery] of Object.entries(loads)) {
      for (const [name, [env, flags]] of Object.entries(variants)) {
        const { url, status, stop } = await startCluster(env, ['--nodes', '2', ...flags], null, file);
        setups.set(`${load} ${name}`, { url, stop, writeEvery, pids: (await status()).nodes.map(({ pid }) => pid) });
      }
    }
    const results = await compareAtFullLoad(setups);
    const rows = Object.keys(loads).map((load) => {
      const [adopted, appending] = Object.keys(variants).map((name) => results.get(`${load} ${name}`));
      return [
        load,
        `${adopted.toFixed(0)} µs adopted, ${appending.toFixed(0)} µs appending: ${(adopted / appending).toFixed(2)} ×`,
      ];
    });
    printTable(`processor time of the workers per request on Node ${process.version}, ${loadText}`, rows);
  } finally {
    for (const { stop } of setups.values()) await stop();
    rmSync(folder, { recursive: true, force: true });
  }
}
