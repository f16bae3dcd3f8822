import { stableUptimeMs } from '@limpet/supervisor';

interface NodeUptime {
  readonly incarnation: number;
  readonly since: number;
  /** Lives of this node in a row, before this one, that were short. */
  readonly shortBefore: number;
}

/**
 * How long each node has lived. One that dies young again and again is started later each time, up to 5 s later, and the drill would wait
 * for little else. Times are milliseconds on the clock of `performance.now()`.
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

  /** So long until none of these nodes would die young for the second time in a row: the first time costs nothing. */
  restMs(ids: readonly string[], now: number): number {
    const rests = ids.map((id) => {
      const life = this.#lives.get(id);
      return life === undefined || life.shortBefore === 0 ? 0 : life.since + stableUptimeMs - now;
    });
    return Math.max(0, ...rests);
  }
}
