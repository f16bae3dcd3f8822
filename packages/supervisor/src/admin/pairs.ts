import type { NodeId, View } from '@limpet/core';
import type { Pair } from '../status/api-types.ts';
import type { NodeStatus } from '../status/status.ts';

/**
 * Estimates how many of a node's sessions each other node would take over. Rendezvous hashing spreads them by weight over the nodes of
 * the same version; without such nodes over those of the main version, and then over all.
 */
export function estimatePairs(
  view: View | null,
  nodes: readonly Pick<NodeStatus, 'id' | 'sessions'>[],
): readonly Pair[] {
  if (view === null || view.copies < 2) return [];
  const armOf = (node: string): number => view.members[node]?.arm ?? 0;
  const weightOf = (node: NodeId): number => view.homing?.weights[node] ?? 1;
  return nodes.flatMap(({ id: primary, sessions }) => {
    if (sessions.primary === 0) return [];
    const others = view.ring.filter((node) => node !== primary);
    const groups = [armOf(primary), view.homing?.main ?? 0].map((arm) => others.filter((node) => armOf(node) === arm));
    const buddies = groups.find(({ length }) => length > 0) ?? others;
    let weightLeft = buddies.reduce((sum, node) => sum + weightOf(node), 0);
    let left = sessions.primary;
    return buddies.flatMap((buddy) => {
      const share = Math.round((left * weightOf(buddy)) / weightLeft);
      left -= share;
      weightLeft -= weightOf(buddy);
      return share > 0 ? [{ primary, buddy, sessions: share }] : [];
    });
  });
}
