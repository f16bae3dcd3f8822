// Limpet and its peers, each in front of two processes of app.mjs. BEFORE=<a built clone> adds that version of Limpet, and SIDES selects by name.
import { fileURLToPath } from 'node:url';
import { startNginx, startQueueingHaproxy } from '../proxies/contenders.mjs';
import { copyBuild, forkNodeCluster, startLimpet } from '../stacks/setups.mjs';

const file = fileURLToPath(new URL('app.mjs', import.meta.url));

async function startProxy(name, starting) {
  const proxy = await starting;
  if (proxy === null) throw new Error(`this benchmark needs ${name}`);
  return { url: `http://127.0.0.1:${proxy.port}`, stop: proxy.stop };
}

const { BEFORE, SIDES } = process.env;
const all = {
  Limpet: () => startLimpet({}, { file }),
  ...(BEFORE && { 'Limpet before': () => startLimpet({}, { build: copyBuild(BEFORE, file) }) }),
  nginx: () => startProxy('nginx', startNginx(false, { file })),
  'node:cluster': () => forkNodeCluster({}, file),
  HAProxy: () => startProxy('haproxy', startQueueingHaproxy({ file })),
};

/** Calls `measure` with the port of each side, freshly started. Returns a row of the name and the result for each. */
export async function measureSides(measure) {
  const rows = [];
  for (const [name, start] of Object.entries(all)) {
    if (SIDES !== undefined && !SIDES.split(',').includes(name)) continue;
    const side = await start();
    try {
      rows.push([name, await measure(Number(new URL(side.url).port))]);
    } finally {
      await side.stop();
    }
  }
  return rows;
}

/** The cases that CASES names, or all. */
export const selectCases = (cases) =>
  Object.entries(cases).filter(([name]) => process.env.CASES?.split(',').includes(name) ?? true);
