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
 * Sends a write without a session to the node at which the one before from its address is overdue. It would otherwise run first at another
 * node. There is one entry at most for each request in flight.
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
