import { addDistributions, type NodeCounters } from '@limpet/core';
import { CumulativeTotals } from './cumulative-totals.ts';

type BalancerCounters = readonly NodeCounters[];

/** The balancers' counters, over all their incarnations. */
export class TrafficTotals {
  readonly #totals = new Map<string, CumulativeTotals<BalancerCounters>>();
  /** The latest reports of the running balancers. */
  readonly #present = new Map<string, BalancerCounters>();

  take(balancer: string, incarnation: number, nodes: BalancerCounters): void {
    let totals = this.#totals.get(balancer);
    if (totals === undefined) {
      totals = new CumulativeTotals<BalancerCounters>([], addTallies);
      this.#totals.set(balancer, totals);
    }
    totals.take(incarnation, nodes);
    this.#present.set(balancer, nodes);
  }

  /** Drops the balancer's in-flight counts, and keeps its totals. */
  ended(balancer: string): void {
    this.#present.delete(balancer);
  }

  of(balancer: string): BalancerCounters {
    return this.#totals.get(balancer)?.total ?? [];
  }

  /** One entry per node, summed over all balancers. */
  get nodes(): BalancerCounters {
    const present = [...this.#present.values()].flat();
    const underWay = (node: string | null, what: 'inFlight' | 'tunnels'): number =>
      present.reduce((sum, tally) => sum + (tally.node === node ? tally[what] : 0), 0);
    return [...this.#totals.values()]
      .reduce<BalancerCounters>((sum, { total }) => addTallies(sum, total), [])
      .map((tally) => ({
        ...tally,
        inFlight: underWay(tally.node, 'inFlight'),
        tunnels: underWay(tally.node, 'tunnels'),
      }));
  }
}

/** Adds the counters, but not the in-flight gauges. */
function addTallies(one: BalancerCounters, other: BalancerCounters): BalancerCounters {
  const sums = new Map<string | null, NodeCounters>();
  for (const tally of [...one, ...other]) {
    const known = sums.get(tally.node);
    sums.set(tally.node, known === undefined ? tally : addTally(known, tally));
  }
  return [...sums.values()];
}

export function addTally(one: NodeCounters, other: NodeCounters): NodeCounters {
  const codes = new Map<number, [number, number, number]>();
  for (const [code, fast, careful] of [...one.codes, ...other.codes]) {
    const [, knownFast, knownCareful] = codes.get(code) ?? [code, 0, 0];
    codes.set(code, [code, knownFast + fast, knownCareful + careful]);
  }
  return {
    ...{ node: one.node, inFlight: 0, tunnels: 0, codes: [...codes.values()] },
    latency: addDistributions(one.latency, other.latency),
    retries: one.retries + other.retries,
    failovers: one.failovers + other.failovers,
  };
}
