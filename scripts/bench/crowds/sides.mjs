// Limpet and its peers, each in front of two processes of app.mjs. BEFORE=<built clones, with commas> adds those versions of Limpet,
// SIDES selects by name, and with ROUNDS the sides take so many turns.
import { fileURLToPath } from 'node:url';
import { copyOtherBuilds, isSelected } from '../selection.mjs';
import { listLimpets, peerSettings } from '../settings.mjs';
import { siteFlags } from '../site/sides.mjs';
import { startLimpet, startNodeCluster, startPeer } from '../stacks/setups.mjs';

const file = fileURLToPath(new URL('app.mjs', import.meta.url));

function listSides({ tls, more }) {
  return [
    ...listLimpets(copyOtherBuilds(file), more).map(([name, { build, flags }]) => [
      name,
      () => startLimpet({}, { file, build, flags: [...flags, ...(tls ? siteFlags : [])] }),
    ]),
    ...Object.entries(peerSettings(more)).map(([name, settings]) => [
      name,
      () => startPeer({ ...settings, isSite: tls }, { file, tls }),
    ]),
    // It has no proxy that could end TLS.
    ...(tls ? [] : [['node:cluster', () => startNodeCluster({}, file)]]),
  ];
}

/**
 * Calls `measure` with the URL and the workers' pids of each side, freshly started. Returns a row of the name and the result for each. `site`
 * may ask for `tls`, and for `more` requests within each limit.
 */
export async function measureSides(measure, site = {}) {
  const rows = [];
  const sides = listSides(site).filter(([name]) => isSelected(name));
  for (const [name, start] of Array.from({ length: Number(process.env.ROUNDS ?? 1) }, () => sides).flat()) {
    const side = await start();
    try {
      rows.push([name, await measure(new URL(side.url), side.workers)]);
    } finally {
      await side.stop();
    }
  }
  return rows;
}

/** The cases that CASES names, or all. */
export const selectCases = (cases) =>
  Object.entries(cases).filter(([name]) => process.env.CASES?.split(',').includes(name) ?? true);
