// The settings of the sides of docs/comparison.md that have plain HTTP. site/sides.mjs builds on them.

/** The requests that a worker of Limpet gets at a time, and how long further ones wait. */
export const limitFlags = ['--node-requests', '32', '--queue-timeout', '2s'];

/** A service syncs its session log by default. */
export const syncFlags = ['--session-sync', '1s'];

/** The parameters of each `server` of `nginx+limit`. nginx has no queue, so requests wait at the worker. This many let a crowd in. */
export const nginxLimit = 'max_conns=400';

/** Settings of `startPeer`. Redis needs `appendOnly` for its sessions to survive a kill, as those of Limpet do. */
export const peerSettings = {
  'nginx+limit': { appendOnly: true, keepAlive: false, perServer: nginxLimit },
  // It needs the least CPU time. But Node accepts one connection in each turn of its event loop, so in a crowd new connections starve.
  'nginx+keepalive': { appendOnly: false },
};
