import type { View } from '@limpet/core';
import type { Happening } from '../base/api-types.ts';

/** The sessions that have moved between running nodes, from a change of the view until the cluster had settled. */
export interface CountedMove extends Required<Pick<Happening, 'gained'>> {
  /** `rebalance`: no node has joined or left, as after a change of weights. */
  readonly kind: 'join' | 'drain' | 'rebalance';
}

/**
 * Adds up the sessions that the workers have copied from each other's logs. The difference of a node's sessions before and after a move
 * would also contain the sign-ins and expiries of that time.
 */
export class MoveCounter {
  /** Null while the cluster is settled. */
  #open: { kind: CountedMove['kind']; readonly gained: Map<string, number> } | null = null;

  published(view: View, before: View | null): void {
    if (before === null) return;
    this.#open ??= { kind: 'rebalance', gained: new Map() };
    if (view.leaving.some((id) => before.ring.includes(id))) this.#open.kind = 'drain';
    else if (view.ring.some((id) => !before.ring.includes(id))) this.#open.kind = 'join';
  }

  /** `gained`: by the address of the worker that has given the sessions up. */
  record(node: string, gained: Readonly<Record<string, number>> | undefined): void {
    const open = this.#open;
    if (open === null) return;
    for (const [address, sessions] of Object.entries(gained ?? {})) {
      const [giver = ''] = address.split('.');
      open.gained.set(node, (open.gained.get(node) ?? 0) + sessions);
      open.gained.set(giver, (open.gained.get(giver) ?? 0) - sessions);
    }
  }

  /** Null if no session has moved. */
  settled(): CountedMove | null {
    const open = this.#open;
    this.#open = null;
    if (open === null) return null;
    const changed = [...open.gained].filter(([, sessions]) => sessions !== 0);
    changed.sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
    return changed.length === 0 ? null : { kind: open.kind, gained: Object.fromEntries(changed) };
  }
}
