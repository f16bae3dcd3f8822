// Limpet and its peers with HTTPS, each in front of two processes of app.mjs. BEFORE=<built clones, with commas> adds those versions of
// Limpet, SIDES selects by name, and with ROUNDS the sides take so many turns.
import { fileURLToPath } from 'node:url';
import { copyOtherBuilds, isSelected } from '../selection.mjs';
import { peerSettings } from '../settings.mjs';
import { siteFlags, sitePeer } from '../site/sides.mjs';
import { startLimpet, startPeer } from '../stacks/setups.mjs';

const file = fileURLToPath(new URL('app.mjs', import.meta.url));
const peers = { peer: sitePeer, 'nginx+limit': { ...peerSettings['nginx+limit'], isSite: true } };

const listSides = () => [
  ...[['Limpet', null], ...copyOtherBuilds(file)].map(([name, build]) => [
    name,
    () => startLimpet({}, { file, build, flags: siteFlags }),
  ]),
  ...Object.entries(peers).map(([name, settings]) => [name, () => startPeer(settings, { file, tls: true })]),
];

/** Calls `measure` with the URL and the workers' pids of each side, freshly started. Returns a row of the name and the result for each. */
export async function measureSides(measure) {
  const rows = [];
  const sides = listSides().filter(([name]) => isSelected(name));
  for (const [name, start] of Array.from({ length: Number(process.env.ROUNDS ?? 3) }, () => sides).flat()) {
    const side = await start();
    try {
      rows.push([name, await measure(new URL(side.url), side.workers)]);
    } finally {
      await side.stop();
    }
  }
  return rows;
}
