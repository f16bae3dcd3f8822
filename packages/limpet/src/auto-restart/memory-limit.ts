import type { NodeStatus, Status } from '@limpet/supervisor';

/** So many looks in a row: what a collection gives back a second later is no leak. */
const looksMin = 3;
/** A node that needs as much again so soon needs it always: starting it anew again and again would help nobody. */
export const cooldownMs = 600_000;

type NodeMemory = Pick<NodeStatus, 'id' | 'incarnation' | 'health' | 'mode' | 'leaving' | 'memoryBytes'>;

export type MemoryStep =
  | { readonly kind: 'restart'; readonly node: string; readonly bytes: number }
  /** Above the limit, and left alone: it was started anew for that `sinceMs` ago. Said once of each process. */
  | { readonly kind: 'spare'; readonly node: string; readonly bytes: number; readonly sinceMs: number };

/** Decides which node has grown too large. One at a time, never in a loop. */
export class MemoryLimit {
  readonly #maxBytes: number;
  readonly #looks = new Map<string, number>();
  readonly #restartedAt = new Map<string, number>();
  readonly #spared = new Set<string>();

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** One look. `isQuiet`: nobody joins, leaves or is started anew, and the view is settled. */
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
