import { compareViews, type NodeId, type View } from '@limpet/core';
import type { Slot } from './slot.ts';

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

interface Move extends Pick<MoveProgress, 'kind' | 'total'> {
  readonly node: NodeId;
  /** On the monotonic clock. */
  readonly sinceMs: number;
  readonly view: View;
}

/** Follows the current join or drain by the workers' reports. */
export class Progress {
  #move: Move | null = null;
  readonly #slots: () => readonly Slot[];

  constructor(slots: () => readonly Slot[]) {
    this.#slots = slots;
  }

  published(view: View, before: View | null, nowMs: number): void {
    if (this.#move !== null && view.members[this.#move.node] === undefined) this.#move = null;
    if (before === null || before.ring.length === 0) return;
    const drained = view.leaving.find((id) => before.ring.includes(id));
    const joined = view.ring.find((id) => !before.ring.includes(id));
    const sessionsOf = (node: NodeId): number => this.#statsOf(node)?.primary ?? 0;
    if (drained !== undefined) {
      this.#move = { node: drained, kind: 'drain', total: sessionsOf(drained), sinceMs: nowMs, view };
    } else if (joined !== undefined) {
      const total = Math.ceil(before.ring.reduce((sum, id) => sum + sessionsOf(id), 0) / view.ring.length);
      this.#move = { node: joined, kind: 'join', total, sinceMs: nowMs, view };
    }
  }

  settled(): void {
    this.#move = null;
  }

  get(nowMs: number): MoveProgress | null {
    if (this.#move === null) return null;
    const { node, kind, total, sinceMs, view } = this.#move;
    const receivers = kind === 'join' ? [node] : view.ring;
    const waiting = receivers.reduce((sum, id) => {
      const stats = this.#statsOf(id);
      const isCurrent = stats?.view != null && compareViews(stats.view, view) >= 0;
      return sum + (isCurrent ? stats.unadopted : total / receivers.length);
    }, 0);
    const left = Math.min(total, Math.round(waiting));
    const perMs = left < total && nowMs > sinceMs ? (total - left) / (nowMs - sinceMs) : null;
    const perSecond = perMs === null ? null : Math.round(1_000 * perMs);
    const etaMs = perMs === null ? null : Math.round(left / perMs);
    return { node, kind, phase: 'handing over', total, left, perSecond, etaMs };
  }

  #statsOf(node: NodeId) {
    return this.#slots().find(({ id }) => id === node)?.life?.stats;
  }
}
