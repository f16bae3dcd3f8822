/** The file a balancer process runs: `node <this file>`, with `LIMPET_RUN` set and the listening socket as descriptor 3. */
export const balancerEntry: URL = new URL('./balancer-main.js', import.meta.url);
export type { AttemptResult } from './attempt.ts';
export { bufferOf } from './body-piece.ts';
export { ClusterState } from './cluster.ts';
export type { FinalResult } from './end.ts';
export { CrashQuarantine, RetryBudget } from './lane.ts';
export type { NodeContext, NodeEndpoint, SendToNode } from './node-router.ts';
export { forwardInternalRequest } from './own-request.ts';
export { SessionRequests } from './session-requests.ts';
export type { AttemptInfo } from './worker-side.ts';
