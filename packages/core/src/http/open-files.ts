/** File descriptors that a balancer keeps for its logs, its links, checks, and pages for clients that it refuses. */
const balancerFilesKept = 128;
/** A balancer needs no more upstream connections than this. Further descriptors go to clients, most of which are idle. */
const upstreamConnectionsEnough = 8_192;
/** The share of a node's file descriptors that connections from balancers may use. The app keeps the rest. */
const nodeShare = 0.75;

/**
 * Fits client connections into the file descriptor limit (`ulimit -n`; Infinity if unknown). A client uses one descriptor, and its request
 * or WebSocket another for the connection to a node or upstream.
 */
export function planClientConnections(wanted: number, filesMax: number): number {
  const files = filesMax - balancerFilesKept;
  return Math.min(wanted, Math.max(16, Math.floor(files / 2), files - upstreamConnectionsEnough));
}

/** The limit with which each of these clients can have a WebSocket. */
export const planFiles = (clientConnections: number): number => 2 * clientConnections + balancerFilesKept;

/** Connections to all nodes and upstreams share the descriptors that clients do not use. */
export const planUpstreamConnections = (clientConnections: number, filesMax: number): number =>
  Math.max(16, filesMax - clientConnections - balancerFilesKept);

/** Connections of one balancer to one node, which has the same limit: more would leave the app no file to open. */
export const planNodeConnections = (balancers: number, filesMax: number): number =>
  Math.max(16, Math.floor((nodeShare * filesMax) / balancers));
