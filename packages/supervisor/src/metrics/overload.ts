import type { NodeCounters } from '@limpet/core';
import type { ClusterEvent } from '../base/events.ts';

/** An overload has ended when no balancer has reported it for this long. So a load at the limit prints no line each second. */
const calmMs = 3_000;
/** A balancer has watched a queue for this long when it first reports it. */
const verdictSeconds = 3;

/** What decides which remedy helps. */
export interface Capacity {
  /** The nodes in the ring. */
  readonly nodes: number;
  readonly processors: number;
}

export type OverloadEvent = Extract<ClusterEvent, { kind: 'overload' }>;

/** Turns the balancers' reports of standing queues into one event when an overload begins, and one when it ends. */
export class OverloadWatch {
  /** The nodes that have been overloaded since the overload began. Empty if there is none. */
  readonly #nodes = new Set<string>();
  #beganAtMs = 0;
  #seenAtMs = 0;
  #isAnnounced = false;
  #droppedBefore = 0;

  get isOverloaded(): boolean {
    return this.#nodes.size > 0;
  }

  /**
   * Call for each report of a balancer. An overload is announced at the report after its first, when the queues of all busy nodes have stood.
   * `droppedWrites`: the total of all balancers.
   */
  record(
    report: readonly Pick<NodeCounters, 'node' | 'isOverloaded'>[],
    droppedWrites: number,
    capacity: Capacity,
    nowMs: number,
  ): OverloadEvent | null {
    const overloaded = report.flatMap(({ node, isOverloaded }) => (isOverloaded && node !== null ? [node] : []));
    const wasOverloaded = this.isOverloaded;
    for (const node of overloaded) this.#nodes.add(node);
    if (overloaded.length > 0) this.#seenAtMs = nowMs;
    if (!wasOverloaded) {
      this.#beganAtMs = nowMs;
      if (overloaded.length === 0) this.#droppedBefore = droppedWrites;
      return null;
    }
    if (this.#isAnnounced) return nowMs - this.#seenAtMs >= calmMs ? this.#end(droppedWrites) : null;
    this.#isAnnounced = true;
    const nodes = this.#sortedNodes;
    const message = `${listOf(nodes)} ${nodes.length === 1 ? 'is' : 'are'} overloaded: requests wait in the balancer, because the app keeps the event loop busy. ${remedyFor(nodes.length, capacity)}`;
    return { kind: 'overload', change: 'began', nodes, message };
  }

  #end(droppedWrites: number): OverloadEvent {
    const [nodes, dropped] = [this.#sortedNodes, droppedWrites - this.#droppedBefore];
    this.#nodes.clear();
    this.#isAnnounced = false;
    this.#droppedBefore = droppedWrites;
    const seconds = Math.round((this.#seenAtMs - this.#beganAtMs) / 1_000) + verdictSeconds;
    const message = `the overload of ${listOf(nodes)} has ended after ${seconds} s. ${describeDropped(dropped)}`;
    return { kind: 'overload', change: 'ended', nodes, message };
  }

  get #sortedNodes(): readonly string[] {
    return [...this.#nodes].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  }
}

function describeDropped(writes: number): string {
  if (writes === 0) return 'No write was dropped';
  return writes === 1
    ? '1 write was dropped, because its client had left'
    : `${writes.toLocaleString('en')} writes were dropped, because their clients had left`;
}

function remedyFor(overloaded: number, { nodes, processors }: Capacity): string {
  if (overloaded < nodes) return 'The other nodes keep up. With --rebalance, Limpet moves busy users to them';
  if (nodes < processors)
    return `The machine has ${processors} processors: if the app can run in more processes, use them with limpet scale ${processors}`;
  return 'Every processor has a node already, so only cheaper pages or more processors help';
}

const listOf = (nodes: readonly string[]): string =>
  nodes.length < 2 ? nodes.join('') : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`;
