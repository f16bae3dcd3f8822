import type { NodeId, SessionFamily, UserLoad } from '@limpet/core';

/** A node and what its process takes of one processor core: above 1 when its other threads work, too. */
export interface NodeLoad {
  readonly node: NodeId;
  readonly version: string;
  readonly cpu: number;
}

/** Where a busy user is to go. */
export interface RebalanceMove {
  readonly family: SessionFamily;
  readonly from: NodeId;
  readonly to: NodeId;
}

/** A node that takes less has no need of help. */
export const busyCpu = 0.8;
/** Nodes that differ by less are even: moving users between them would go on for ever. */
const gapMin = 0.3;
/** What his new node must have less than his old one has now, with him. */
const gainMin = 0.1;
const usersMax = 20;

/**
 * Says which users of the busiest node go to others of its version. The busiest of them first, until it has no more than the mean.
 * Whoever would make his new node as busy stays: a single user who is too much for a node is too much for each.
 * `users`: of that node, and not yet moved lately.
 */
export function planRebalance(
  busiest: NodeLoad,
  others: readonly NodeLoad[],
  users: readonly UserLoad[],
): readonly RebalanceMove[] {
  const mean = others.reduce((sum, { cpu }) => sum + cpu, busiest.cpu) / (others.length + 1);
  const total = users.reduce((sum, { load }) => sum + load, 0);
  const cpus = new Map(others.map(({ node, cpu }) => [node, cpu]));
  const idlest = (): readonly [NodeId, number] | undefined => [...cpus].sort(([, a], [, b]) => a - b)[0];
  if (busiest.cpu < busyCpu || total === 0 || busiest.cpu - (idlest()?.[1] ?? busiest.cpu) < gapMin) return [];
  const moves: RebalanceMove[] = [];
  let left = busiest.cpu;
  for (const { family, load } of [...users].sort((a, b) => b.load - a.load)) {
    const [to, cpu] = idlest() ?? [];
    if (to === undefined || cpu === undefined || left <= mean || moves.length === usersMax) break;
    const cost = (busiest.cpu * load) / total;
    if (cpu + cost > left - gainMin) continue;
    moves.push({ family, from: busiest.node, to });
    cpus.set(to, cpu + cost);
    left -= cost;
  }
  return moves;
}
