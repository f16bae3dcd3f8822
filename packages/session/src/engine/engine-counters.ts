import { Histogram, replicationBoundsMs, sessionBoundsBytes, type WorkerCounters } from '@limpet/core';
import type { Verdict } from './engine.ts';

export class EngineCounters {
  #claims = 0;
  #refused = 0;
  readonly #replication = new Histogram(replicationBoundsMs);
  readonly #sessionBytes = new Histogram(sessionBoundsBytes);

  /** A request needed a session from another worker's log. */
  claimed(): void {
    this.#claims += 1;
  }

  /** Records how long a response waited for another worker to commit its change: 0 for a local commit. */
  waited(ms: number): void {
    this.#replication.note(ms);
  }

  /** Records a session's size after a change. */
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
