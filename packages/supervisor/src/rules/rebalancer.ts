import {
  createRank,
  type NodeId,
  primaryOfFamily,
  type SessionFamily,
  sipKey,
  type UserLoad,
  type View,
} from '@limpet/core';

/** A node and what its process takes of one processor core: above 1 when its other threads work, too. */
export interface NodeLoad {
  readonly node: NodeId;
  readonly version: string;
  readonly cpu: number;
}

export interface RebalanceMove {
  readonly family: SessionFamily;
  readonly from: NodeId;
  readonly to: NodeId;
}

/** A node that uses less of a core is not rebalanced. */
export const busyCpu = 0.8;
/** Nodes that differ by less are even: moving users between them would go on for ever. */
const gapMin = 0.3;
/** After a move, the target's load must be at least this far below the source's load before it. */
const gainMin = 0.1;
const usersMax = 20;

/**
 * Chooses users to move from the busiest node to others of its version, heaviest first, until its load is at most the mean. A user who
 * would only overload the target stays. `users`: those of that node who were not moved recently.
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

/** CPU use is averaged over this many samples, because nodes report irregularly, and busy ones late. */
const windowSamples = 5;
/** A node must be busy for this many consecutive samples. */
const busySamplesMin = 6;
/** Hysteresis: a node becomes busy at `busyCpu`, and stays so until it falls below this. */
const calmCpu = 0.65;
/** Pause after a move, so that the measurements can settle. */
const restMs = 15_000;
/** Minimum time between two moves of one user. */
const againMs = 600_000;

interface NodeSample extends Omit<NodeLoad, 'cpu'> {
  /** Since its process began; undefined while nothing is known of it. */
  readonly cpuSeconds: number | undefined;
  /** False for a node that is being removed: it must not get more users. */
  readonly isStaying: boolean;
}

/** Finds a node that stays overloaded, and the users to move away from it. */
export class Rebalancer {
  readonly #rank: ReturnType<typeof createRank>;
  /** The latest report of each balancer. */
  readonly #users = new Map<string, readonly UserLoad[]>();
  readonly #readings = new Map<string, readonly { readonly at: number; readonly used: number }[]>();
  /** How many samples in a row a node has been busy. */
  readonly #busy = new Map<string, number>();
  readonly #movedAt = new Map<SessionFamily, number>();
  #restsUntil = 0;

  constructor(rankKey: Uint8Array) {
    this.#rank = createRank(sipKey(rankKey));
  }

  recordUserLoad(balancer: string, users: readonly UserLoad[]): void {
    this.#users.set(balancer, users);
  }

  /** Takes one sample a second. Returns the overloaded node with the moves that the caller has to make, or null. */
  sample(
    samples: readonly NodeSample[],
    view: View,
    mayMove: boolean,
    nowMs: number,
  ): (NodeLoad & { readonly moves: readonly RebalanceMove[] }) | null {
    const nodes = samples.flatMap((sample) => this.#measure(sample, view, nowMs));
    const busy = nodes.filter(({ node }) => (this.#busy.get(node) ?? 0) >= busySamplesMin);
    const [busiest] = busy.sort((a, b) => b.cpu - a.cpu);
    if (busiest === undefined || nowMs < this.#restsUntil || !mayMove) return null;
    const others = nodes.filter((one) => one !== busiest && one.version === busiest.version && one.isStaying);
    const moves = planRebalance(busiest, others, this.#usersOf(busiest.node, view, nowMs));
    if (moves.length === 0) return null;
    for (const { family } of moves) this.#movedAt.set(family, nowMs);
    this.#restsUntil = nowMs + restMs;
    return { ...busiest, moves };
  }

  /** None for a node that takes no users, or of which too little is known yet. */
  #measure(sample: NodeSample, view: View, nowMs: number): readonly (NodeSample & NodeLoad)[] {
    const { node, cpuSeconds: used } = sample;
    if (used === undefined || !view.ring.includes(node)) {
      this.#readings.delete(node);
      this.#busy.delete(node);
      return [];
    }
    // A restarted process counts from zero.
    const before = (this.#readings.get(node) ?? []).filter((reading) => reading.used <= used).slice(-windowSamples);
    this.#readings.set(node, [...before, { at: nowMs, used }]);
    const [first] = before;
    if (first === undefined || before.length < windowSamples) return [];
    const cpu = (1_000 * (used - first.used)) / (nowMs - first.at);
    const known = this.#busy.get(node) ?? 0;
    if (cpu < calmCpu) this.#busy.delete(node);
    else if (cpu >= busyCpu || known > 0) this.#busy.set(node, known + 1);
    return [{ ...sample, cpu }];
  }

  #usersOf(node: NodeId, view: View, nowMs: number): readonly UserLoad[] {
    for (const [family, at] of this.#movedAt) if (nowMs - at >= againMs) this.#movedAt.delete(family);
    const loads = new Map<SessionFamily, number>();
    for (const { family, load } of [...this.#users.values()].flat()) {
      if (!this.#movedAt.has(family) && primaryOfFamily(this.#rank, view, family) === node) {
        loads.set(family, (loads.get(family) ?? 0) + load);
      }
    }
    return [...loads].map(([family, load]) => ({ family, load }));
  }
}
