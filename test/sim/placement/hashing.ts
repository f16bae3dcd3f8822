import { createPlacementRank, evenWeights, type NodeId, type Sip64, type SipKey, sipHash, sipKey } from '@limpet/core';

/** Tells the home of a placement. */
export type Homes = (placement: Uint8Array) => NodeId;

/** A way to spread placements over nodes without a table of them, as its paper has it. */
export interface Hashing {
  readonly name: string;
  /**
   * Everything that does not depend on the placement. A node that stands in `nodes` twice has twice the weight of the
   * others. Only jump hash minds the order.
   */
  readonly layOut: (nodes: readonly NodeId[], key: SipKey) => Homes;
}

/** How often each node stands in the list. */
function countNodes(nodes: readonly NodeId[]): ReadonlyMap<NodeId, number> {
  const counts = new Map<NodeId, number>();
  for (const node of nodes) counts.set(node, (counts.get(node) ?? 0) + 1);
  return counts;
}

/** The product's own: nothing is copied here. */
const rendezvous: Hashing = {
  name: 'rendezvous (Limpet)',
  layOut: (nodes, key) => {
    const counts = countNodes(nodes);
    const rank = createPlacementRank(key);
    const ring = [...counts.keys()];
    const weights = counts.size === nodes.length ? evenWeights : Object.fromEntries(counts);
    return (placement) => firstOf(rank(placement, ring, weights, 1));
  },
};

function firstOf(nodes: readonly NodeId[]): NodeId {
  const [first] = nodes;
  if (first === undefined) throw new RangeError('there is no node');
  return first;
}

/** Public, as names of nodes are: what is secret is the placement's hash. */
const nodeKey = sipKey(new Uint8Array(16));
const hashName = (name: string): Sip64 => sipHash(nodeKey, new TextEncoder().encode(name));

/** The 53 high bits: as many as a number holds exactly. */
const positionOf = ({ high, low }: Sip64): number => high * 0x200000 + (low >>> 11);

/** Points of each node on the circle, the number that ketama made usual. */
const ringPoints = 160;

/**
 * Each node has many points on a circle, and a placement belongs to the next one. Source: Karger et al., "Consistent
 * hashing and random trees" (1997).
 */
const ring: Hashing = {
  name: 'ring hashing',
  layOut: (nodes, key) => {
    const points = [...countNodes(nodes)].flatMap(([node, weight]) =>
      Array.from({ length: weight * ringPoints }, (_, at) => ({
        node,
        position: positionOf(hashName(`${node} ${at}`)),
      })),
    );
    points.sort((a, b) => a.position - b.position);
    const positions = Float64Array.from(points, ({ position }) => position);
    const owners = points.map(({ node }) => node);
    return (placement) => {
      const position = positionOf(sipHash(key, placement));
      let [from, to] = [0, positions.length];
      while (from < to) {
        const middle = (from + to) >>> 1;
        if ((positions[middle] ?? 0) < position) from = middle + 1;
        else to = middle;
      }
      return firstOf([owners[from] ?? firstOf(owners)]);
    };
  },
};

/** The low 64 bits of `hash` · 2862933555777941757 + 1, the generator that the paper takes. */
function advance({ high, low }: Sip64): Sip64 {
  const [factorHigh, factorLow] = [0x27bb2ee6, 0x87b0b0fd];
  // Halves of 16 bits, so that no partial sum is more than a number holds exactly.
  const [a, b, c, d] = [low >>> 16, low & 0xffff, factorLow >>> 16, factorLow & 0xffff];
  const lowest = b * d + 1;
  const middle = a * d + (lowest - (lowest % 0x10000)) / 0x10000;
  const other = b * c + (middle % 0x10000);
  const carry = a * c + Math.floor(middle / 0x10000) + Math.floor(other / 0x10000);
  const nextHigh = (carry + Math.imul(high, factorLow) + Math.imul(low, factorHigh)) % 0x100000000;
  return {
    high: nextHigh >>> 0,
    low: (((other % 0x10000) << 16) | (lowest % 0x10000)) >>> 0,
  };
}

/** Source: Lamping and Veach, "A fast, minimal memory, consistent hash algorithm" (2014). */
export function jumpHash(hash: Sip64, buckets: number): number {
  let key = hash;
  let bucket = -1;
  for (let next = 0; next < buckets;) {
    bucket = next;
    key = advance(key);
    next = Math.floor((bucket + 1) * (0x80000000 / ((key.high >>> 1) + 1)));
  }
  return bucket;
}

/** Buckets are numbered without gaps: when a node leaves, the last one has to take its number. */
const jump: Hashing = {
  name: 'jump hash',
  layOut: (nodes, key) => (placement) =>
    firstOf([nodes[jumpHash(sipHash(key, placement), nodes.length)] ?? firstOf([])]),
};

/** The two sizes of the paper, both prime. It wants the table at least 100 times as long as the list of nodes. */
const maglevSizes = [65_537, 655_373] as const;

/**
 * Nodes take turns to claim a free entry of a table, each in an order of its own. Source: Eisenbud et al., "Maglev: a fast
 * and reliable software network load balancer" (2016), section 3.4.
 */
const maglev: Hashing = {
  name: 'Maglev',
  layOut: (nodes, key) => {
    const [small, large] = maglevSizes;
    const size = nodes.length * 100 <= small ? small : large;
    const counts = [...countNodes(nodes)].sort(([a], [b]) => (a < b ? -1 : 1));
    const turns = counts.flatMap(([node, weight]) => {
      const { high, low } = hashName(node);
      const own = { node, next: high % size, skip: (low % (size - 1)) + 1 };
      return Array.from({ length: weight }, () => own);
    });
    const owners: (NodeId | null)[] = Array.from({ length: size }, () => null);
    for (let filled = 0; filled < size; filled++) {
      const own = turns[filled % turns.length];
      if (own === undefined) break;
      while (owners[own.next] !== null) own.next = (own.next + own.skip) % size;
      owners[own.next] = own.node;
    }
    return (placement) => {
      const { high, low } = sipHash(key, placement);
      return firstOf([owners[((high % size) * (0x100000000 % size) + low) % size] ?? firstOf([])]);
    };
  },
};

export const hashings: readonly Hashing[] = [rendezvous, ring, jump, maglev];
