import type { IncomingMessage } from 'node:http';
import { assign, type Death, type Rank } from '@limpet/core';
import type { SessionLocation, WorkerRequestContext } from '@limpet/session';
import type { ViewFeed } from '../control/view-feed.ts';

/** How many deaths an app can still ask about. */
const deathsMax = 64;

/** Tells the app where a session is, for display only. */
export class SessionLocator {
  readonly #views: ViewFeed;
  readonly #rank: Rank;
  readonly #contextOf: (req: IncomingMessage) => WorkerRequestContext | null;
  readonly #deaths = new Map<string, number>();

  constructor(views: ViewFeed, rank: Rank, contextOf: (req: IncomingMessage) => WorkerRequestContext | null) {
    this.#views = views;
    this.#rank = rank;
    this.#contextOf = contextOf;
    views.subscribe((_, deaths) => this.#note(deaths));
  }

  /** The primary, buddy and size of the request's session, or null if it has none. */
  of(req: IncomingMessage): SessionLocation | null {
    const held = this.#contextOf(req)?.participant?.held() ?? null;
    const view = this.#views.current;
    if (held === null || view === null) return null;
    const { primary, buddies } = assign(this.#rank, view, held.id);
    let bytes = 0;
    for (const value of held.attributes.values()) bytes += value.byteLength;
    return { node: primary, buddy: buddies[0] ?? null, version: held.mark.version, bytes };
  }

  /** Milliseconds since the node last died, null when no death of it is known here. */
  diedAgoMs(node: string): number | null {
    const at = this.#deaths.get(node);
    return at === undefined ? null : performance.now() - at;
  }

  #note(deaths: readonly Death[]): void {
    for (const { node } of deaths) {
      this.#deaths.delete(node);
      this.#deaths.set(node, performance.now());
    }
    for (const node of this.#deaths.keys()) {
      if (this.#deaths.size <= deathsMax) break;
      this.#deaths.delete(node);
    }
  }
}
