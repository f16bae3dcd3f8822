import { Histogram, replicationBoundsMs, sessionBoundsBytes, type WorkerCounters } from '@limpet/core';
import type { Verdict } from './engine.ts';

/** Counts what an engine does. */
export class EngineCounters {
  #claims = 0;
  #refused = 0;
  readonly #replication = new Histogram(replicationBoundsMs);
  readonly #sessionBytes = new Histogram(sessionBoundsBytes);

  /** A request needed a session from another worker's log. */
  claimed(): void {
    this.#claims += 1;
  }

  /** A response has waited so long for another worker to store its change; 0 where this one has stored it. */
  waited(ms: number): void {
    this.#replication.note(ms);
  }

  /** A session was changed, and now has so many bytes. */
  changed(bytes: number): void {
    this.#sessionBytes.note(bytes);
  }

  /** There was no room for a new session. */
  full(): Verdict {
    this.#refused += 1;
    return { kind: 'full' };
  }

  read(): WorkerCounters {
    const [replication, sessionBytes] = [this.#replication.read(), this.#sessionBytes.read()];
    return { claims: this.#claims, refused: this.#refused, replication, sessionBytes };
  }
}
