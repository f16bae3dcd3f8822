import type { ServedPool } from '../pools/served-pool.ts';
import type { RequestContext } from '../state/request-context.ts';
import type { NodeConnections } from '../upstream/node-connections.ts';
import type { BalancerContext } from './context.ts';
import { exchange } from './exchange.ts';
import { type FinalResult, sendResult } from './final-result.ts';
import { Forwarder, type RequestListener } from './forwarder.ts';
import { NodeRouter, type SendToNode } from './node-router.ts';
import { NodeTarget } from './node-target.ts';
import { PoolRouter } from './pool-router.ts';

const noPool: FinalResult = { kind: 'page', code: 'LIMPET_NO_POOL', outcome: 'not-executed' };

/** Forwards a request to the pool that serves its host and path, else to the nodes. */
export function routeRequest(context: BalancerContext, request: RequestContext, listener: RequestListener): void {
  const pool = context.pools.choose(request.head);
  const known = context.pools.untilKnown(request, pool, context.cluster.table);
  if (known === null) forward(context, pool, request, listener);
  else void known.then(() => forward(context, pool, request, listener));
}

/** `routeRequest` as a promise. */
export const untilRouted = (context: BalancerContext, request: RequestContext): Promise<RequestContext> =>
  new Promise((requestEnded) => routeRequest(context, request, { requestEnded }));

function forward(
  context: BalancerContext,
  pool: ServedPool | null,
  request: RequestContext,
  listener: RequestListener,
): void {
  if (pool === null && !request.settings.hasNodes) {
    sendResult(noPool, request);
    listener.requestEnded(request, noPool);
    return;
  }
  const router =
    pool === null
      ? new NodeRouter(context, request, sendToNode, context.pools.nodes.visit(context, request))
      : new PoolRouter(context, pool, request);
  new Forwarder(context, request, router, listener).start();
}

export const sendToNode: SendToNode<NodeConnections> = (upstream, note, listener, request, affinityRequest) =>
  exchange(request, new NodeTarget(request, upstream, note, affinityRequest), listener);
