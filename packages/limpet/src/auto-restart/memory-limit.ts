import type { NodeStatus, Status } from '@limpet/supervisor';

/** Consecutive samples above the limit. Memory that garbage collection frees a second later is not a leak. */
const looksMin = 3;
/** A node that exceeds the limit again within this time needs that much memory, so further restarts would not help. */
export const cooldownMs = 600_000;

type NodeMemory = Pick<NodeStatus, 'id' | 'incarnation' | 'health' | 'mode' | 'leaving' | 'memoryBytes'>;

export type MemoryStep =
  | { readonly kind: 'restart'; readonly node: string; readonly bytes: number }
  /** The node is above the limit but was already restarted for that `sinceMs` ago. Reported once per process. */
  | { readonly kind: 'spare'; readonly node: string; readonly bytes: number; readonly sinceMs: number };

/** Selects nodes to restart for their memory use, one at a time and without restart loops. */
export class MemoryLimit {
  readonly #maxBytes: number;
  readonly #looks = new Map<string, number>();
  readonly #restartedAt = new Map<string, number>();
  readonly #spared = new Set<string>();

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Takes one sample. `isQuiet` means that the view is settled and no node is joining, leaving or restarting. */
  step(nodes: readonly NodeMemory[], isQuiet: boolean, nowMs: number): MemoryStep | null {
    for (const node of nodes) {
      const isOver = node.health === 'alive' && node.mode === 'ready' && node.memoryBytes > this.#maxBytes;
      this.#looks.set(node.id, isOver && !node.leaving ? (this.#looks.get(node.id) ?? 0) + 1 : 0);
    }
    if (!isQuiet) return null;
    const over = nodes.filter(({ id }) => (this.#looks.get(id) ?? 0) >= looksMin);
    for (const { id: node, incarnation, memoryBytes: bytes } of over.sort((a, b) => b.memoryBytes - a.memoryBytes)) {
      const sinceMs = nowMs - (this.#restartedAt.get(node) ?? Number.NEGATIVE_INFINITY);
      if (sinceMs >= cooldownMs) {
        this.#restartedAt.set(node, nowMs);
        this.#looks.set(node, 0);
        return { kind: 'restart', node, bytes };
      }
      const process = `${node}.${incarnation}`;
      if (this.#spared.has(process)) continue;
      this.#spared.add(process);
      return { kind: 'spare', node, bytes, sinceMs };
    }
    return null;
  }
}

export const isQuiet = ({ settled, next, restarts, nodes }: Status): boolean =>
  settled && next === null && restarts.length === 0 && nodes.every(({ health }) => health === 'alive');
