// Limpet and its peers, each in front of two processes of app.mjs. BEFORE=<built clones, with commas> adds those versions of Limpet,
// SIDES selects by name, and with ROUNDS the sides take so many turns.
import { fileURLToPath } from 'node:url';
import { copyOtherBuilds, isSelected } from '../loops.mjs';
import { startNginx, startQueueingHaproxy, tlsFlags } from '../proxies/contenders.mjs';
import { forkNodeCluster, startLimpet } from '../stacks/setups.mjs';

const file = fileURLToPath(new URL('app.mjs', import.meta.url));

async function startProxy(name, tls, starting) {
  const proxy = await starting;
  if (proxy === null) throw new Error(`this benchmark needs ${name}`);
  return { url: `${tls ? 'https' : 'http'}://127.0.0.1:${proxy.port}`, stop: proxy.stop };
}

const flagsOf = ({ tls, lane }) => [...(tls ? tlsFlags : []), ...(lane ? ['--lane', lane] : [])];

/** A side of nginx with these settings. */
export const nginxWith =
  (settings) =>
  ({ tls }) =>
    startProxy('nginx', tls, startNginx(tls, { file }, settings));

const listSides = () => ({
  Limpet: (site) => startLimpet({}, { file, flags: flagsOf(site) }),
  ...Object.fromEntries(
    copyOtherBuilds(file).map(([name, build]) => [name, (site) => startLimpet({}, { build, flags: flagsOf(site) })]),
  ),
  nginx: (site) => nginxWith(site.nginx)(site),
  // It has no proxy that could end TLS.
  'node:cluster': ({ tls }) => (tls ? null : forkNodeCluster({}, file)),
  HAProxy: ({ tls, queue }) =>
    startProxy('haproxy', tls, startQueueingHaproxy(tls, { file }, { atOnce: 16, timeoutMs: 60_000, ...queue })),
});

/** The only side that is not sticky, apart from `node:cluster`. */
export const leastConnSide = {
  'nginx with least_conn': nginxWith({ balance: 'least_conn' }),
};

/**
 * Calls `measure` with the URL of each side, freshly started. Returns a row of the name and the result for each. `site` may ask for `tls`,
 * a `lane` of Limpet, settings of `nginx`, and another `queue` of HAProxy. `further`: more sides.
 */
export async function measureSides(measure, site = {}, further = {}) {
  const rows = [];
  const sides = Object.entries({ ...listSides(), ...further }).filter(([name]) => isSelected(name));
  for (const [name, start] of Array.from({ length: Number(process.env.ROUNDS ?? 1) }, () => sides).flat()) {
    const side = await start(site);
    if (side === null) continue;
    try {
      rows.push([name, await measure(new URL(side.url))]);
    } finally {
      await side.stop();
    }
  }
  return rows;
}

/** The cases that CASES names, or all. */
export const selectCases = (cases) =>
  Object.entries(cases).filter(([name]) => process.env.CASES?.split(',').includes(name) ?? true);
