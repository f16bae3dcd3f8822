/** File descriptors that a balancer keeps for its logs, its links, checks, and pages for clients that it refuses. */
const balancerFilesKept = 128;
/** So many connections to nodes and upstreams are enough for a balancer: further descriptors are for clients, most of which are idle. */
const upstreamConnectionsEnough = 8_192;
/** Of the file descriptors of a node, so many may be connections from balancers; the rest is the app's. */
const nodeShare = 0.75;

/**
 * How the connections of a balancer fit the file descriptors that it may open (`ulimit -n`). `filesMax` infinite: it is not known.
 * A client takes one, and its request another one for the connection to a node or upstream.
 */
export const planClientConnections = (wanted: number, filesMax: number): number =>
  Math.max(1, Math.min(wanted, Math.max(Math.floor(filesMax / 2), filesMax - upstreamConnectionsEnough)));

/** Connections to all nodes and upstreams together: what clients leave. */
export const planUpstreamConnections = (clientConnections: number, filesMax: number): number =>
  Math.max(16, filesMax - clientConnections - balancerFilesKept);

/** Connections of one balancer to one node, which has the same limit: more would leave the app no file to open. */
export const planNodeConnections = (balancers: number, filesMax: number): number =>
  Math.max(16, Math.floor((nodeShare * filesMax) / balancers));
