import type { NodeCounters } from '@limpet/core';
import type { ClusterEvent } from '../base/events.ts';

/** An overload has ended when no balancer has reported it for this long. So a load at the limit prints no line each second. */
const calmMs = 3_000;

/** What decides which remedy helps. */
export interface Capacity {
  /** The nodes in the ring. */
  readonly nodes: number;
  readonly processors: number;
}

export type OverloadEvent = Extract<ClusterEvent, { kind: 'overload' }>;

/** Turns the balancers' reports of refused requests into one event when an overload begins, and one when it ends. */
export class OverloadWatch {
  /** The nodes that have been overloaded since the overload began. Empty if there is none. */
  readonly #nodes = new Set<string>();
  #beganAtMs = 0;
  #seenAtMs = 0;
  #isAnnounced = false;
  #refused = 0;

  get isOverloaded(): boolean {
    return this.#nodes.size > 0;
  }

  /** Call for each report of a balancer. An overload is announced at the report after its first, which may name further nodes. */
  record(
    report: readonly Pick<NodeCounters, 'node' | 'refused'>[],
    capacity: Capacity,
    nowMs: number,
  ): OverloadEvent | null {
    const wasOverloaded = this.isOverloaded;
    for (const { node, refused = 0 } of report) {
      if (node === null || refused === 0) continue;
      this.#nodes.add(node);
      this.#refused += refused;
      this.#seenAtMs = nowMs;
    }
    if (!wasOverloaded) {
      this.#beganAtMs = nowMs;
      return null;
    }
    if (this.#isAnnounced) return nowMs - this.#seenAtMs >= calmMs ? this.#end() : null;
    this.#isAnnounced = true;
    const nodes = this.#sortedNodes;
    const message = `${listOf(nodes)} ${nodes.length === 1 ? 'is' : 'are'} overloaded: the app keeps the event loop busy and clients give up, so the excess requests get 503. With --node-requests and a short --queue-timeout, the 503 arrives before clients give up. ${remedyFor(nodes.length, capacity)}`;
    return { kind: 'overload', change: 'began', nodes, message };
  }

  #end(): OverloadEvent {
    const [nodes, refused] = [this.#sortedNodes, this.#refused];
    this.#nodes.clear();
    this.#isAnnounced = false;
    this.#refused = 0;
    const seconds = Math.round((this.#seenAtMs - this.#beganAtMs) / 1_000) + 1;
    const count = refused === 1 ? '1 request was' : `${refused.toLocaleString('en')} requests were`;
    const message = `the overload of ${listOf(nodes)} has ended after ${seconds} s. ${count} refused`;
    return { kind: 'overload', change: 'ended', nodes, message };
  }

  get #sortedNodes(): readonly string[] {
    return [...this.#nodes].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
  }
}

function remedyFor(overloaded: number, { nodes, processors }: Capacity): string {
  if (overloaded < nodes) return 'The other nodes keep up. With --rebalance, Limpet moves busy users to them';
  if (nodes < processors)
    return `The machine has ${processors} processors: if the app can run in more processes, use them with limpet scale ${processors}`;
  return 'Every processor has a node already, so only faster pages or more processors can help';
}

const listOf = (nodes: readonly string[]): string =>
  nodes.length < 2 ? nodes.join('') : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`;
