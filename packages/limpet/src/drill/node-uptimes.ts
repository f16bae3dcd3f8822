import { stableUptimeMs } from '@limpet/supervisor';

interface NodeUptime {
  readonly incarnation: number;
  readonly since: number;
  /** Consecutive short uptimes before the current one. */
  readonly shortBefore: number;
}

/**
 * Tracks uptimes so that the drill can avoid the restart backoff (up to 5 s) of nodes that keep dying early. Times are milliseconds of
 * `performance.now()`.
 */
export class NodeUptimes {
  readonly #lives = new Map<string, NodeUptime>();

  /** The nodes as they are after a fault that began at `faultAt`. */
  seen(nodes: readonly { readonly id: string; readonly incarnation: number }[], faultAt: number, now: number): void {
    for (const { id, incarnation } of nodes) {
      const known = this.#lives.get(id);
      if (known?.incarnation === incarnation) continue;
      const wasShort = known !== undefined && faultAt - known.since < stableUptimeMs;
      this.#lives.set(id, { incarnation, since: now, shortBefore: wasShort ? known.shortBefore + 1 : 0 });
    }
  }

  /** Time to wait so that none of these nodes dies early twice in a row. The first early death has no backoff. */
  restMs(ids: readonly string[], now: number): number {
    const rests = ids.map((id) => {
      const life = this.#lives.get(id);
      return life === undefined || life.shortBefore === 0 ? 0 : life.since + stableUptimeMs - now;
    });
    return Math.max(0, ...rests);
  }
}
