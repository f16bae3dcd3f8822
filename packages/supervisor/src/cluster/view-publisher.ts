import { type Death, type FromSupervisor, messageOf, type View, type ViewNumber } from '@limpet/core';
import type { ControlPeer, ControlServer } from '../base/control-server.ts';
import type { ViewHistory } from '../run-directory/view-history.ts';

/** Writes each new view to disk before it broadcasts it, and sends processes the views that they have missed. */
export class ViewPublisher {
  /** How long it has taken to write the last view that announced a death. */
  deathDiskMs = 0;
  readonly #history: ViewHistory;
  readonly #control: ControlServer;
  readonly #warn: (why: string) => void;
  #settled: Extract<FromSupervisor, { readonly kind: 'settled' }> | null = null;

  constructor(history: ViewHistory, control: ControlServer, warn: (why: string) => void) {
    this.#history = history;
    this.#control = control;
    this.#warn = warn;
  }

  /**
   * Returns why the view could not be written, or null. It is published anyway (disk full, folder gone), or no failover could happen. That is
   * safe, because the term is on disk and the next supervisor takes a higher one.
   */
  publish(view: View, deaths: readonly Death[], isFirst: boolean): string | null {
    const begin = performance.now();
    const diskError = tryWrite(() => this.#history.persist(view, deaths, isFirst));
    if (deaths.length > 0) this.deathDiskMs = performance.now() - begin;
    this.#settled = null;
    this.#control.broadcast({ kind: 'views', views: [view], deaths });
    setImmediate(() => {
      const why = tryWrite(() => this.#history.commit());
      if (why !== null) this.#warn(why);
    });
    return diskError;
  }

  settle({ term, number }: ViewNumber, whole: boolean): void {
    this.#settled = { kind: 'settled', view: { term, number }, whole };
    this.#control.broadcast(this.#settled);
  }

  /** Call when a term ends, so that no later process gets its views. */
  forget(): void {
    this.#history.forget();
    this.#settled = null;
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
    return `the list of nodes cannot be written to disk: ${messageOf(error)}`;
  }
}
