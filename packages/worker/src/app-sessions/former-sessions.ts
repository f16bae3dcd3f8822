import type { SessionId } from '@limpet/core';
import { type Engine, type RepositoryEngine, SessionStore, type StoredSession, type StoreRules } from '@limpet/session';

/** How many of the app's keys are remembered between deriving an id and opening it. */
const keysMax = 1_000;

/**
 * Takes a session over from connect-redis when the repository does not have it, and then deletes it there. So an app that drops that store
 * keeps its users, and a session that has ended here does not come back.
 */
export class FormerSessions {
  readonly #repository: RepositoryEngine;
  readonly #names: readonly string[];
  readonly #store: SessionStore;
  readonly #keys = new Map<SessionId, string>();

  /** `rules` are those of the adopted store, with the engine that `open` falls back from. */
  constructor(repository: RepositoryEngine, rules: StoreRules, names: readonly string[]) {
    const engine = rules.engine();
    const create: Engine['create'] = (id, request) => repository.record(id) ?? engine.create(id, request);
    // A tombstone stays, although a `set` of the app would replace it.
    const careful: Engine = new Proxy(engine, {
      get: (_, name: keyof Engine) => (name === 'create' ? create : (engine[name] as () => unknown)?.bind(engine)),
    });
    this.#repository = repository;
    this.#names = names;
    this.#store = new SessionStore({ ...rules, engine: () => careful, sharesObjects: false });
  }

  /** `id` stands for this key of the app. */
  derived(id: SessionId, sid: string): void {
    const [oldest = id] = this.#keys.keys();
    if (this.#keys.size >= keysMax) this.#keys.delete(oldest);
    this.#keys.set(id, sid);
  }

  /** Resolves with true if there was such a session. */
  async takeOver(id: SessionId): Promise<boolean> {
    const sid = this.#keys.get(id);
    const found = sid === undefined ? null : await this.#repository.former?.find(sid, this.#names);
    const session = found && parse(found.json);
    if (sid === undefined || !found || !session) return false;
    // connect-redis moves only the expiry of its key when a session is used.
    if (session.cookie.expires && found.leftMs > 0)
      session.cookie = { ...session.cookie, expires: new Date(Date.now() + found.leftMs) };
    if (this.#repository.record(id) === null)
      await new Promise((resolve, reject) =>
        this.#store.set(sid, session, (error) => (error ? reject(error) : resolve(null))),
      );
    await found.remove();
    return true;
  }

  /** After `store.clear()`. The keys stay until they expire, because some may be those of another app. */
  async close(): Promise<void> {
    await this.#repository.former?.close(this.#names[0] ?? '');
  }
}

function parse(json: string): StoredSession | null {
  try {
    const session = JSON.parse(json);
    return typeof session?.cookie === 'object' && session.cookie !== null ? session : null;
  } catch {
    return null;
  }
}
