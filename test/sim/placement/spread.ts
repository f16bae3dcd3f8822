import { type NodeId, nodeIdAt, placementBytes, sipKey } from '@limpet/core';
import { type Hashing, type Homes, hashings } from './hashing.ts';

/** Sessions that have another home after a change of the nodes, as shares of all. */
export interface Movement {
  readonly moved: number;
  /** Of these, the ones for which the change gave no reason: neither their old home nor their new one is the node it is about. */
  readonly needless: number;
}

/** What one way of hashing does with the same sessions as the others. */
export interface Spread {
  readonly name: string;
  readonly nodes: number;
  readonly sessions: number;
  /** Sessions of the node that has most, relative to the mean. */
  readonly busiest: number;
  readonly join: Movement;
  readonly leave: Movement;
  /** One node gets twice the weight. */
  readonly heavier: Movement;
  /** Users of the node that has left. */
  readonly orphans: number;
  /** The share of them that the one survivor gets who gets most. */
  readonly successor: number;
}

/** Whether it is time to stop. Asked between two batches, in which every way of hashing gets the same sessions. */
export type IsOver = (sessions: number) => boolean;

const batch = 1_000;

/** Writes the placement of session number `at`: any will do, since all that is ranked is its hash under a secret key. */
export function writePlacement(placement: Uint8Array, at: number): void {
  for (let byte = 0, left = at; byte < placement.length; byte++, left = Math.floor(left / 256)) placement[byte] = left;
}

export const listNodes = (count: number): readonly NodeId[] =>
  Array.from({ length: count }, (_, at) => nodeIdAt(at + 1));

/** Finds the homes of up to `sessions` sessions before and after each change of `count` nodes, with every way of hashing. */
export function spreadSessions(count: number, sessions: number, isOver: IsOver = () => false): readonly Spread[] {
  const placement = new Uint8Array(placementBytes);
  const tallies = hashings.map((hashing) => new Tally(hashing, count));
  let done = 0;
  while (done < sessions && !(done > 0 && isOver(done))) {
    const end = Math.min(sessions, done + batch);
    for (const tally of tallies) {
      for (let at = done; at < end; at++) {
        writePlacement(placement, at);
        tally.add(placement);
      }
    }
    done = end;
  }
  return tallies.map((tally) => tally.sum(done));
}

/** Fixed, so that a figure can be had again. */
const key = sipKey(Uint8Array.from({ length: 16 }, (_, at) => 3 * at + 1));

class Tally {
  readonly #name: string;
  readonly #nodes: readonly NodeId[];
  readonly #homes: Homes;
  readonly #changes: { readonly join: Change; readonly leave: Change; readonly heavier: Change };
  readonly #shares = new Map<NodeId, number>();
  readonly #successors = new Map<NodeId, number>();

  constructor({ name, layOut }: Hashing, count: number) {
    const nodes = listNodes(count);
    const [joining, changing, last] = [nodeIdAt(count + 1), nodeIdAt(Math.ceil(count / 2)), nodeIdAt(count)];
    // Whoever minds the order has the last node in the place of the one that leaves.
    const left = nodes.slice(0, -1).map((node) => (node === changing ? last : node));
    this.#name = name;
    this.#nodes = nodes;
    this.#homes = layOut(nodes, key);
    this.#changes = {
      join: new Change(joining, layOut([...nodes, joining], key)),
      leave: new Change(changing, layOut(left, key)),
      heavier: new Change(changing, layOut([...nodes, changing], key)),
    };
  }

  add(placement: Uint8Array): void {
    const { join, leave, heavier } = this.#changes;
    const home = this.#homes(placement);
    count(this.#shares, home);
    join.add(placement, home);
    heavier.add(placement, home);
    const successor = leave.add(placement, home);
    if (home === leave.node) count(this.#successors, successor);
  }

  sum(sessions: number): Spread {
    const { join, leave, heavier } = this.#changes;
    const orphans = this.#shares.get(leave.node) ?? 0;
    return {
      name: this.#name,
      nodes: this.#nodes.length,
      sessions,
      busiest: (Math.max(...this.#shares.values()) * this.#nodes.length) / sessions,
      join: join.sum(sessions),
      leave: leave.sum(sessions),
      heavier: heavier.sum(sessions),
      orphans,
      successor: orphans === 0 ? 0 : Math.max(...this.#successors.values()) / orphans,
    };
  }
}

/** Counts who has another home after a change of one node. */
class Change {
  readonly node: NodeId;
  readonly #homes: Homes;
  #moved = 0;
  #needless = 0;

  constructor(node: NodeId, homes: Homes) {
    this.node = node;
    this.#homes = homes;
  }

  /** Returns the new home. */
  add(placement: Uint8Array, before: NodeId): NodeId {
    const after = this.#homes(placement);
    if (after !== before) {
      this.#moved++;
      if (before !== this.node && after !== this.node) this.#needless++;
    }
    return after;
  }

  sum(sessions: number): Movement {
    return { moved: this.#moved / sessions, needless: this.#needless / sessions };
  }
}

function count(counts: Map<NodeId, number>, node: NodeId): void {
  counts.set(node, (counts.get(node) ?? 0) + 1);
}
