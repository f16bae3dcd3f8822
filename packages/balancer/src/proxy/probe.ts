import { randomBytes as secureRandom } from 'node:crypto';
import {
  formatSessionId,
  randomBytes as idRandomBytes,
  internalHeaders,
  type NodeId,
  placementBytes,
  type RequestId,
  type SessionId,
} from '@limpet/core';
import { newRequestId } from '../http/request-id.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { BalancerContext } from './context.ts';
import { forwardInternalRequest } from './internal-request.ts';
import { sendToNode } from './route-request.ts';

/** Maximum random placements tried to find one that maps to the node. */
const drawsMax = 100_000;

/**
 * Measures how soon users of `node` are served again: an internal request for a placement that was that node's, along
 * the same path as theirs. True when a worker answered it.
 */
export async function probe(context: BalancerContext, node: NodeId): Promise<boolean> {
  const { settings } = context.cluster;
  const session = drawSession(context.cluster, node);
  if (settings === null || session === null) return false;
  const own = { id: newRequestId().text as RequestId, session, method: 'GET', path: '/', declared: false };
  const end = await forwardInternalRequest(context, { ...own, lines: [internalHeaders.probe, '1'] }, sendToNode);
  return end.kind === 'held' && end.head.status === 204;
}

/** An unused session id whose primary was the node in the last view that had it. */
function drawSession(cluster: ClusterState, node: NodeId): SessionId | null {
  const view = cluster.lastRingOf(node);
  const key = cluster.settings?.macKeys[0];
  const isHome = view === null ? null : cluster.homesAt(view, node);
  if (isHome === null || key === undefined) return null;
  const arm = view?.members[node]?.arm ?? 0;
  for (let draw = 0; draw < drawsMax; draw++) {
    const placement = secureRandom(placementBytes);
    if (isHome(placement)) return formatSessionId({ arm, placement, random: secureRandom(idRandomBytes) }, key);
  }
  return null;
}
