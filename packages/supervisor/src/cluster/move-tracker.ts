import { compareViews, type NodeId, type View, type ViewNumber } from '@limpet/core';
import type { WorkerProcess } from '../processes/worker-process.ts';

/** How far a join or a drain is. The sessions are served by their new primaries from its start. */
export interface MoveProgress {
  readonly node: string;
  readonly kind: 'join' | 'drain';
  /** Always `handing over`: the new primaries write the sessions to their own logs. */
  readonly phase: 'copying' | 'handing over';
  /** Sessions that move; for a join an estimate. */
  readonly total: number;
  readonly left: number;
  /** Null before any session has moved. */
  readonly perSecond: number | null;
  readonly etaMs: number | null;
}

interface CurrentMove extends Pick<MoveProgress, 'kind' | 'total'> {
  readonly node: NodeId;
  /** The lowest count so far: until a worker has counted its share, that is an estimate. */
  left?: number;
  /** The first sample at which sessions had moved. Workers wait a moment before they begin, so the rate counts from there. */
  first?: { readonly atMs: number; readonly left: number };
  readonly view: View;
}

/** Tracks the current join or drain by the workers' reports. */
export class MoveTracker {
  #move: CurrentMove | null = null;
  readonly #workerOf: (node: NodeId) => Pick<WorkerProcess, 'stats' | 'done'> | null;

  constructor(workerOf: (node: NodeId) => Pick<WorkerProcess, 'stats' | 'done'> | null) {
    this.#workerOf = workerOf;
  }

  published(view: View, before: View | null): void {
    if (this.#move !== null && view.members[this.#move.node] === undefined) this.#move = null;
    if (before === null || before.ring.length === 0) return;
    const drained = view.leaving.find((id) => before.ring.includes(id));
    const joined = view.ring.find((id) => !before.ring.includes(id));
    const sessionsOf = (node: NodeId): number => this.#workerOf(node)?.stats.primary ?? 0;
    if (drained !== undefined) {
      this.#move = { node: drained, kind: 'drain', total: sessionsOf(drained), view };
    } else if (joined !== undefined) {
      const total = Math.ceil(before.ring.reduce((sum, id) => sum + sessionsOf(id), 0) / view.ring.length);
      this.#move = { node: joined, kind: 'join', total, view };
    }
  }

  settled(): void {
    this.#move = null;
  }

  get(nowMs: number): MoveProgress | null {
    const move = this.#move;
    if (move === null) return null;
    const { node, kind, total, view } = move;
    const receivers = kind === 'join' ? [node] : view.ring;
    const counts = receivers.map((id) => this.#leftAt(id, view));
    const waiting = counts.reduce((sum: number, count) => sum + (count ?? total / receivers.length), 0);
    const left = Math.min(move.left ?? total, Math.round(waiting));
    if (left < (move.left ?? total) && !counts.includes(null)) move.first ??= { atMs: nowMs, left };
    move.left = left;
    const { first } = move;
    const perMs = first !== undefined && left < first.left ? (first.left - left) / (nowMs - first.atMs) : null;
    const perSecond = perMs === null ? null : Math.round(1_000 * perMs);
    const etaMs = perMs === null ? null : Math.round(left / perMs);
    return { node, kind, phase: 'handing over', total, left, perSecond, etaMs };
  }

  /** Null while the worker has not counted its share: it reports 0 until then. */
  #leftAt(node: NodeId, view: View): number | null {
    const worker = this.#workerOf(node);
    const isCurrent = (seen: ViewNumber | null): boolean => seen !== null && compareViews(seen, view) >= 0;
    if (worker === null || isCurrent(worker.done)) return 0;
    return isCurrent(worker.stats.view) && worker.stats.unadopted > 0 ? worker.stats.unadopted : null;
  }
}
