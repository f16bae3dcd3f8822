/**
 * A write follows the one before only if that has had no response for this long. An address that writes more often stands for many clients,
 * as a proxy or a load test does, and its requests have to be spread.
 */
const overdueMs = 20;

/** A write that has no response yet. */
export interface PendingWrite<Node> {
  readonly node: Node;
  readonly sinceMs: number;
}

/**
 * Keeps the writes of a client without a session in their order when there are several nodes. While one waits for a blocked node, the next
 * would otherwise run first at another node. It has one entry at most for each request in flight.
 */
export class LatestWrites<Node> {
  readonly #byAddress = new Map<string, PendingWrite<Node>>();

  /** The node at which the address's latest write is overdue, or null. */
  nodeToFollow(address: string, nowMs: number): Node | null {
    const latest = this.#byAddress.get(address);
    return latest !== undefined && nowMs - latest.sinceMs >= overdueMs ? latest.node : null;
  }

  begin(address: string, write: PendingWrite<Node>): void {
    this.#byAddress.set(address, write);
  }

  end(address: string, write: PendingWrite<Node>): void {
    if (this.#byAddress.get(address) === write) this.#byAddress.delete(address);
  }
}
