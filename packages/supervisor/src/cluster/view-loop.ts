import {
  type Death,
  differsOnlyInOverrides,
  type FromSupervisor,
  Membership,
  type MembershipEffect,
  type MembershipEvent,
  type MembershipOptions,
  type NodeId,
  type View,
} from '@limpet/core';
import type { ControlPeer, ControlServer } from '../base/control-server.ts';
import { reasonOf } from '../base/files.ts';
import type { ViewHistory } from '../run-directory/view-history.ts';

/** A view that is on disk and sent. */
export interface PublishedView extends Extract<MembershipEffect, { readonly kind: 'publish' }> {
  /** The view that it replaces. */
  readonly before: View | null;
  readonly diskMs: number;
  /** Why it could not be written, or null. */
  readonly diskError: string | null;
}

export type ViewEffect = PublishedView | Exclude<MembershipEffect, { readonly kind: 'publish' }>;

type ViewLoopOptions = Omit<MembershipOptions, 'term' | 'inherited'>;

/** Feeds events to `Membership`, which has the rules, and writes each new view to disk before it broadcasts it. */
export class ViewLoop {
  readonly #options: ViewLoopOptions;
  readonly #history: ViewHistory;
  readonly #control: ControlServer;
  readonly #warn: (why: string) => void;
  #membership: Membership | null = null;
  #placedAtMs = 0;
  #settled: Extract<FromSupervisor, { readonly kind: 'settled' }> | null = null;

  constructor(options: ViewLoopOptions, history: ViewHistory, control: ControlServer, warn: (why: string) => void) {
    this.#options = options;
    this.#history = history;
    this.#control = control;
    this.#warn = warn;
  }

  /** Starts the state machine under a term that is on disk. `inherited`: the newest view of an earlier supervisor. */
  begin(term: number, inherited: View | null): void {
    // Without nodes there is nothing to agree on, and never a view.
    if (this.#options.wanted.length === 0) return;
    this.#settled = null;
    this.#membership = new Membership({ ...this.#options, term, inherited });
  }

  get view(): View | null {
    return this.#membership?.view ?? null;
  }

  get ring(): readonly NodeId[] {
    return this.view?.ring ?? [];
  }

  /** Whether so many requests come that a new worker gets its users in steps. */
  get isBusy(): boolean {
    return this.#membership?.isBusy(performance.now()) ?? false;
  }

  /** The time since the last view that has moved more than single users. */
  get placedForMs(): number {
    return performance.now() - this.#placedAtMs;
  }

  /** Every member has taken over its sessions in the present view. */
  get settled(): boolean {
    return this.#settled !== null || this.#options.wanted.length === 0;
  }

  /** Stores and broadcasts what follows from the event, and returns it. */
  step(event: MembershipEvent): readonly ViewEffect[] {
    let current = this.view;
    return (this.#membership?.step(event, performance.now()) ?? []).map((effect) => {
      if (effect.kind === 'settled') {
        const { term, number } = effect.view;
        this.#settled = { kind: 'settled', view: { term, number }, whole: effect.whole };
        this.#control.broadcast(this.#settled);
      }
      if (effect.kind !== 'publish') return effect;
      const before = current;
      current = effect.view;
      if (before === null || !differsOnlyInOverrides(before, current)) this.#placedAtMs = performance.now();
      return { ...effect, before, ...this.#publish(effect.view, effect.deaths, before === null) };
    });
  }

  /**
   * A view that cannot be written (disk full, folder gone) is published anyway, or no failover could happen. That is safe, because the term
   * is on disk and the next supervisor takes a higher one.
   */
  #publish(view: View, deaths: readonly Death[], isFirst: boolean): Pick<PublishedView, 'diskMs' | 'diskError'> {
    const begin = performance.now();
    const diskError = tryWrite(() => this.#history.persist(view, deaths, isFirst));
    const diskMs = performance.now() - begin;
    this.#settled = null;
    this.#control.broadcast({ kind: 'views', views: [view], deaths });
    setImmediate(() => {
      const why = tryWrite(() => this.#history.commit());
      if (why !== null) this.#warn(why);
    });
    return { diskMs, diskError };
  }

  /** Sends what the peer has not seen; false when it is too far behind to catch up and has to be restarted. */
  catchUp(peer: ControlPeer): boolean {
    // Only the newest matters to a balancer: it holds no state that has to pass through each.
    const missed = this.#history.missedSince(peer.role === 'balancer' ? null : peer.seen);
    if (missed === null) return false;
    if (missed.views.length > 0) peer.send({ kind: 'views', ...missed });
    if (this.#settled !== null) peer.send(this.#settled);
    return true;
  }
}

/** Returns why the write has failed, or null. */
function tryWrite(write: () => void): string | null {
  try {
    write();
    return null;
  } catch (error) {
    return `the list of nodes cannot be written to disk: ${reasonOf(error)}`;
  }
}
