import { LimpetError, type SessionId } from '@limpet/core';
import type { CachedSession } from './cached-session.ts';
import type { RepositoryClient, StoredVersion } from './contract.ts';
import { Rejection } from './server-error.ts';
import type { SessionCache } from './session-cache.ts';
import type { StoreHealth } from './store-health.ts';
import type { Writer } from './writer.ts';

export interface LoaderOptions {
  readonly client: RepositoryClient;
  readonly health: StoreHealth;
  readonly timeoutMs: number;
  readonly near: SessionCache;
  readonly writer: Writer;
  /** How many losses of connection have been seen. */
  readonly epoch: () => number;
  readonly silent: () => LimpetError;
  /** The repository has no such session. */
  readonly missing: (id: SessionId) => void;
}

interface PendingLoad {
  /** Something has changed that the answer may not show. */
  isOutrun: boolean;
  readonly found: Promise<CachedSession | null>;
}

/** Between two questions after a lost connection, in milliseconds. */
const againMs = 50;

/** Brings sessions from the repository into memory. Who asks for the same one meanwhile waits for the same answer. */
export class Loader {
  readonly #options: LoaderOptions;
  readonly #loads = new Map<string, PendingLoad>();

  constructor(options: LoaderOptions) {
    this.#options = options;
  }

  /** What is under way for this name may be old when it comes. */
  outrun(name: string): void {
    const load = this.#loads.get(name);
    if (load !== undefined) load.isOutrun = true;
  }

  load(id: SessionId): Promise<CachedSession | null> {
    const { client, near, writer, epoch, missing } = this.#options;
    const name = client.nameOf(id);
    const known = this.#loads.get(name);
    if (known !== undefined && !known.isOutrun) return this.#share(known.found);
    const from = epoch();
    const load: PendingLoad = {
      isOutrun: false,
      found: this.#ask(id).then((stored) => {
        if (this.#loads.get(name) === load) this.#loads.delete(name);
        const held = near.get(id);
        if (held?.isUnwritten) return this.#written(held);
        const session = writer.adopt(held ?? null, id, name, stored);
        if (session === null) {
          missing(id);
          return null;
        }
        session.epoch = load.isOutrun ? -1 : from;
        near.put(session);
        return session;
      }),
    };
    this.#loads.set(name, load);
    load.found.catch(() => {
      if (this.#loads.get(name) === load) this.#loads.delete(name);
    });
    return load.found;
  }

  /** With an error of its own for each request: one that the app does not catch refuses the request that it belongs to. */
  #share(found: PendingLoad['found']): PendingLoad['found'] {
    return found.catch((error: unknown) => {
      throw error instanceof LimpetError ? this.#options.silent() : error;
    });
  }

  /**
   * What is being written here finds out by itself what has become of the session. A write that was under way before anyone asked may
   * have been the older one, the next one is not.
   */
  async #written(session: CachedSession): Promise<CachedSession | null> {
    await session.safety;
    if (!session.isUnwritten) return this.load(session.id);
    await session.safety;
    return session;
  }

  /** A connection that is lost is soon there again: so it is asked anew for as long as anyone waits. */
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
