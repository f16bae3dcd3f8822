import { LimpetError, type SessionId } from '@limpet/core';
import type { CachedSession } from './cached-session.ts';
import type { StoredVersion } from './contract.ts';
import { Rejection } from './store-errors.ts';
import type { RepositoryParts, Writer } from './writer.ts';

export interface LoaderOptions extends RepositoryParts {
  readonly writer: Writer;
  readonly silent: () => LimpetError;
  /** The repository has no such session. */
  readonly missing: (id: SessionId) => void;
}

interface PendingLoad {
  /** The session was invalidated during the load, so the result may be stale. */
  isOutrun: boolean;
  readonly sentAtMs: number;
  readonly found: Promise<CachedSession | null>;
}

/** The retry delay after a lost connection. */
const againMs = 50;

/** Loads sessions from the repository into the cache. Loads of one session share a query for as long as a cached copy would do. */
export class Loader {
  readonly #options: LoaderOptions;
  readonly #loads = new Map<string, PendingLoad>();

  constructor(options: LoaderOptions) {
    this.#options = options;
  }

  /** Marks a load in progress for this key as possibly stale. */
  outrun(name: string): void {
    const load = this.#loads.get(name);
    if (load !== undefined) load.isOutrun = true;
  }

  load(id: SessionId): Promise<CachedSession | null> {
    const { client, cache, writer, epoch, missing } = this.#options;
    const name = client.nameOf(id);
    const known = this.#loads.get(name);
    const sentAtMs = performance.now();
    if (known?.isOutrun === false && client.isTracking && sentAtMs - known.sentAtMs < client.leaseMs)
      return this.#share(known.found);
    const from = epoch();
    const load: PendingLoad = {
      isOutrun: false,
      sentAtMs,
      found: this.#ask(id).then((stored) => {
        const isLatest = this.#loads.get(name) === load;
        if (isLatest) this.#loads.delete(name);
        const handle = cache.get(id);
        if (handle?.isUnwritten) return this.#written(handle);
        const session = writer.acceptLoaded(handle ?? null, id, name, stored);
        if (session === null) {
          missing(id);
          return null;
        }
        // An invalidation marks only the latest load.
        const isCurrent = isLatest && !load.isOutrun;
        session.epoch = isCurrent ? from : -1;
        cache.put(session);
        if (stored === null) return Promise.resolve(session.safety).then(() => session);
        session.isSuperseded = load.isOutrun;
        session.markSeen(epoch(), client.isTracking);
        return session;
      }),
    };
    this.#loads.set(name, load);
    load.found.catch(() => {
      if (this.#loads.get(name) === load) this.#loads.delete(name);
    });
    return load.found;
  }

  /** Gives each request its own error object, because an uncaught error refuses only the one request that it is tied to. */
  #share(found: PendingLoad['found']): PendingLoad['found'] {
    return found.catch((error: unknown) => {
      throw error instanceof LimpetError ? this.#options.silent() : error;
    });
  }

  /**
   * A pending write revalidates the session by its version check. The write in flight may predate the load, so this also waits for the next
   * write, or loads again.
   */
  async #written(session: CachedSession): Promise<CachedSession | null> {
    await session.safety;
    if (!session.isUnwritten) return this.load(session.id);
    if ((await session.safety).kind === 'unknown') throw this.#options.silent();
    return session;
  }

  /** Retries until the timeout, because a lost connection is usually restored quickly. */
  async #ask(id: SessionId): Promise<StoredVersion | null> {
    const { client, health, timeoutMs, silent } = this.#options;
    const untilMs = performance.now() + timeoutMs;
    for (;;) {
      try {
        return await health.listen(client.load(id));
      } catch (error) {
        if (error instanceof Rejection) throw error;
        if (performance.now() > untilMs) throw silent();
        await new Promise((resolve) => setTimeout(resolve, againMs).unref());
      }
    }
  }
}
