/** The file a balancer process runs: `node <this file>`, with `LIMPET_RUN` set and the listening socket as descriptor 3. */
export const balancerEntry: URL = new URL('./balancer-main.js', import.meta.url);
export { bufferOf } from './http/body-chunk.ts';
export { CrashQuarantine, RetryBudget } from './limits/concurrency-queue.ts';
export type { FinalResult } from './proxy/final-result.ts';
export { forwardInternalRequest } from './proxy/internal-request.ts';
export type { NodeContext, NodeEndpoint, SendToNode } from './proxy/node-router.ts';
export type { AttemptInfo } from './proxy/node-target.ts';
export { SessionRequests } from './proxy/session-requests.ts';
export type { AttemptResult } from './state/attempt.ts';
export { ClusterState } from './state/cluster-state.ts';
