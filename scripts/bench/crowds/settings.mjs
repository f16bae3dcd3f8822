// The settings of each side, by its name. A side has the same ones in the benchmarks of a crowd, an overload and a kill.
import { copyOtherBuilds } from '../loops.mjs';
import { startHaproxy, startNginx } from '../proxies/contenders.mjs';

/** The requests that a worker gets at a time, and how long further ones wait. */
const [requests, queueMs] = [Number(process.env.LIMIT ?? 16), 2_000];

/** Options of `startLimpet`. `more`: raises each limit, for an app whose pages wait for a database. */
export const listLimpets = (file, more = 0) => [
  ['Limpet', { flags: [] }],
  ['Limpet+limit', { flags: ['--node-requests', String(requests + more), '--queue-timeout', `${queueMs}ms`] }],
  ...copyOtherBuilds(file).map(([name, build]) => [name, { build, flags: [] }]),
];

export const listProxies = (more = 0) => [
  ['nginx', { start: startNginx, keepAlive: false }],
  // Node accepts one connection in each turn of its event loop, so in a crowd new connections wait behind those that are kept open.
  ['nginx+keepalive', { start: startNginx }],
  // A queue needs NGINX Plus, so this limit leaves room for bursts.
  ['nginx+limit', { start: startNginx, perServer: `max_conns=${2 * requests + more} max_fails=0` }],
  ['HAProxy', { start: startHaproxy, lines: [] }],
  [
    'HAProxy+limit',
    {
      start: startHaproxy,
      lines: [
        `default-server maxconn ${requests + more}`,
        `timeout queue ${queueMs}ms`,
        'http-reuse always',
        'option abortonclose',
        'option redispatch 1',
      ],
    },
  ],
];

export async function startProxy({ start, ...settings }, app, tls = false) {
  const proxy = await start(tls, app, settings);
  if (proxy === null) throw new Error('this benchmark needs nginx and haproxy');
  const workers = proxy.others.map(({ child }) => child.pid);
  return { ...proxy, workers, url: `${tls ? 'https' : 'http'}://127.0.0.1:${proxy.port}` };
}
