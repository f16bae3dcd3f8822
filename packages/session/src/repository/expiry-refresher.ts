import type { CachedSession } from './cached-session.ts';
import type { RepositoryClient } from './contract.ts';
import type { StoreHealth } from './store-health.ts';
import type { VersionBuilder } from './version-builder.ts';

export interface ExpiryRefresherOptions {
  readonly client: RepositoryClient;
  readonly health: StoreHealth;
  readonly idleMs: number;
  readonly now: () => number;
  readonly versions: VersionBuilder;
}

/**
 * Moves the ends of the sessions that are being used, which no answer waits for. The repository then forgets a session to the
 * millisecond when it has not been used for its idle limit.
 */
export class ExpiryRefresher {
  readonly #options: ExpiryRefresherOptions;
  readonly #used = new Set<CachedSession>();
  readonly #timer: NodeJS.Timeout;

  constructor(options: ExpiryRefresherOptions) {
    this.#options = options;
    this.#timer = setInterval(() => this.tellAll(), Math.min(options.client.usedEveryMs, options.idleMs / 4)).unref();
  }

  note(session: CachedSession): void {
    this.#used.add(session);
    // Else the repository would forget it before it is told.
    const { client, now } = this.#options;
    if (session.endsAt - now() < 2 * client.usedEveryMs) this.#tell(session);
  }

  tellAll(): void {
    if (this.#options.health.isSilent) return;
    for (const session of this.#used) this.#tell(session);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** What is being written brings its own end; what it does not bring is told after it. */
  #tell(session: CachedSession): void {
    if (session.isUnwritten) return;
    this.#used.delete(session);
    if (session.stored === null || session.deleted) return;
    const { client, health, versions } = this.#options;
    const before = session.endsAt;
    session.endsAt = versions.endOf(session);
    health.listen(client.extend(session.id, session.endsAt, session.takeDelivered(), session.record.touchedAt)).then(
      (mark) => {
        if (mark !== session.stored && !session.isUnwritten) session.epoch = -1;
      },
      () => {
        session.endsAt = before;
        this.#used.add(session);
      },
    );
  }
}
