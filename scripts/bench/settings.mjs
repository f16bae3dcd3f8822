// The settings of each side of docs/comparison.md, by its name. Each function takes `more`, which raises the limits for an app whose pages wait for a database.
import { startHaproxy, startNginx } from './stacks/proxies.mjs';

/** The requests that a worker of Limpet gets at a time, and how long further ones wait. */
const [requests, queueMs] = [32, 2_000];
/** nginx has no queue, so requests wait at the worker. This many let a crowd in, and are served before an overload's users give up. */
const nginxConnections = 400;
const haproxyConnections = 16;

export const limitFlags = (more = 0) => ['--node-requests', String(requests + more), '--queue-timeout', `${queueMs}ms`];

/** The parameters of each `server` of `nginx+limit`. */
export const nginxLimit = (more = 0) => `max_conns=${nginxConnections + more}`;

/** Options of `startLimpet`. `otherBuilds` come from `copyOtherBuilds`. */
export const listLimpets = (otherBuilds, more = 0) => [
  ['Limpet', { flags: [] }],
  ['Limpet+limit', { flags: limitFlags(more) }],
  ...otherBuilds.map(([name, build]) => [name, { build, flags: [] }]),
];

/** Settings of `startPeer`. Redis needs `appendOnly` for its sessions to survive a kill, as those of Limpet do. */
export const peerSettings = (more = 0) => ({
  'nginx+limit': { start: startNginx, appendOnly: true, keepAlive: false, perServer: nginxLimit(more) },
  // It needs the least CPU time. But Node accepts one connection in each turn of its event loop, so in a crowd new connections starve.
  'nginx+keepalive': { start: startNginx, appendOnly: false },
  'HAProxy+limit': {
    start: startHaproxy,
    appendOnly: true,
    lines: [
      `default-server maxconn ${haproxyConnections + more}`,
      `timeout queue ${queueMs}ms`,
      'http-reuse always',
      'option abortonclose',
      'option redispatch 1',
    ],
  },
});
