import { idleTimeoutAttribute } from '@limpet/core';
import type { CachedSession } from './cached-session.ts';
import type { RepositoryParts } from './writer.ts';

/**
 * Refreshes the expiry of sessions in use, in the background. The expiry is computed from the last use, so the delay does not lengthen the
 * idle timeout.
 */
export class ExpiryRefresher {
  readonly #options: RepositoryParts;
  readonly #used = new Set<CachedSession>();
  readonly #timer: NodeJS.Timeout;

  constructor(options: RepositoryParts) {
    this.#options = options;
    this.#timer = setInterval(
      () => this.refreshAll(),
      Math.min(options.client.usedEveryMs, options.idleMs / 4),
    ).unref();
  }

  markUsed(session: CachedSession): void {
    this.#used.add(session);
    // A session that could expire before the next batch is refreshed at once.
    const { client, now } = this.#options;
    if (session.endsAt - now() < 2 * client.usedEveryMs) this.#refresh(session);
  }

  refreshAll(): void {
    if (this.#options.health.isSilent) return;
    for (const session of this.#used) this.#refresh(session);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Skips a session with a pending write, which sets an expiry itself. The session stays queued for the next batch. */
  #refresh(session: CachedSession): void {
    if (session.isUnwritten) return;
    this.#used.delete(session);
    if (session.stored === null || session.deleted) return;
    const { client, health, versions } = this.#options;
    const before = session.endsAt;
    session.endsAt = versions.endOf(session);
    const { endsAt, touchedAt, attributes } = session;
    const use = { endsAt, touchedAt, set: session.drainDelivered(), idleTimeout: attributes.get(idleTimeoutAttribute) };
    health.listen(client.extend(session.id, use)).then(
      (mark) => {
        if (mark === session.stored || session.isUnwritten) return;
        session.epoch = -1;
        if (mark === null) session.endsAt = before;
      },
      () => {
        session.endsAt = before;
        this.#used.add(session);
      },
    );
  }
}
