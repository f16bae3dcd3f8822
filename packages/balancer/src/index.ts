/** The file a balancer process runs: `node <this file>`, with `LIMPET_RUN` set and the listening socket as descriptor 3. */
export const balancerEntry: URL = new URL('./balancer-main.js', import.meta.url);
export type { AttemptResult } from './attempt.ts';
export { bufferOf } from './body-piece.ts';
export { Cluster } from './cluster.ts';
export type { End } from './end.ts';
export { RetryLane, SerialLane } from './lane.ts';
export type { Destination, NodeContext, SendToNode } from './node-router.ts';
export { forwardOwnRequest } from './own-request.ts';
export { SessionRequests } from './session-requests.ts';
export type { AttemptNote } from './worker-side.ts';
