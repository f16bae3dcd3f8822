import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Welcome } from '@limpet/config';
import { derivedIdKey, formatSessionId, placementBytes, randomBytes, type SessionId } from '@limpet/core';
import {
  encode,
  type MemoryStoreRules,
  SessionStore,
  type StoreCallback,
  type StoredSession,
  sessionOf,
  sidAttribute,
  storeAttribute,
  textOf,
} from '@limpet/session';
import type { WorkerStore } from '../store/store.ts';
import { ClusterEngine } from './cluster-engine.ts';
import type { PrimaryCalls } from './primary-calls.ts';

/** How long a session lives after its last use if its cookie has no lifetime, unless `--idle` is given. */
const idleMsDefault = 14 * 24 * 3_600_000;
/** In place of no absolute limit. The session log has 32 bits for the second at which a session ends. */
const absoluteMsDefault = 20 * 365 * 24 * 3_600_000;

export interface AdoptedStoreOptions extends Pick<MemoryStoreRules, 'names' | 'cookieName' | 'keepsJson' | 'lifeOf'> {
  /** The part of `names` that does not depend on a secret. */
  readonly place: string;
  readonly welcome: Welcome;
  readonly store: WorkerStore;
  readonly calls: PrimaryCalls;
}

/** An id that two workers cannot both make: long, and mixing digits and letters as counters, times and names do not. */
export const isRandomId = (sid: string): boolean =>
  sid.length >= 16 && (/[\da-f]{8}-(?:[\da-f]{4}-){3}|[\da-f]{24}/i.test(sid) || countRuns(sid) > 4);

const countRuns = (sid: string): number => sid.replace(/[^a-z\d]/gi, '').match(/[a-z]+|[A-Z]+|\d+/g)?.length ?? 0;

/** Limpet's sessions in the place of one memory store of the app. Sessions whose ids it cannot keep stay in that store. */
export class AdoptedStore {
  readonly #options: AdoptedStoreOptions;
  readonly sessions: SessionStore;
  readonly #engine: ClusterEngine;
  /** Whether the app's generator gives the same id twice; null until it is known. */
  #repeatsIds: boolean | null = null;

  constructor(options: AdoptedStoreOptions) {
    const { welcome, store, calls, place: _, ...rules } = options;
    const { hasIdle = false, hasAbsolute = false } = welcome.adoptSessions ?? {};
    this.#options = options;
    this.#engine = new ClusterEngine({
      engine: store.engine,
      sessions: store.sessions,
      calls,
      hasPrimaries: welcome.sessionLog !== undefined,
      absoluteMs: hasAbsolute ? welcome.absoluteMs : absoluteMsDefault,
      parse: (sid) => store.engine.parse(sid) ?? this.#derive(sid),
    });
    const encodedName = encode(storeAttribute, rules.names[0]);
    const idleMs = hasIdle ? null : idleMsDefault;
    this.sessions = new SessionStore({}, { ...rules, encodedName, engine: this.#engine, idleMs });
  }

  /** The id for the request's new session from the app's generator, which is called twice for the first id of a process. */
  generateOwnId(request: IncomingMessage, generate: () => string): string {
    const sid = generate();
    if (this.#repeatsIds === null && this.sessions.owns(sid)) this.#repeatsIds = generate() === sid;
    const id = this.#engine.parse(sid);
    if (id !== null) this.sessions.begin(request, id);
    return sid;
  }

  get(sid: string, callback: StoreCallback<StoredSession>): void {
    this.sessions.get(sid, (error, session) => callback(error, session ? this.#shown(session) : undefined));
  }

  /** The sessions of all nodes, by the ids that the app knows. */
  async all(): Promise<readonly (readonly [sid: string, session: StoredSession])[]> {
    const { calls, names } = this.#options;
    return (await calls.list(names)).flatMap(({ id, attributes }) => {
      const session = sessionOf(attributes, Date.now());
      return session === null ? [] : [[textOf(attributes, sidAttribute) ?? id, this.#shown(session)] as const];
    });
  }

  async clear(): Promise<void> {
    const { store, names } = this.#options;
    for (const name of names) await store.endAll(storeAttribute, encode(storeAttribute, name));
  }

  #shown(session: StoredSession): StoredSession {
    if (this.#options.keepsJson && session.cookie?.expires instanceof Date)
      session.cookie = JSON.parse(JSON.stringify(session.cookie));
    return session;
  }

  /** Uses no secret of the cluster, because each can be replaced. The app's middleware has verified `sid` with its own. */
  #derive(sid: string): SessionId | null {
    if (this.#repeatsIds === true || !isRandomId(sid)) return null;
    const digest = createHash('sha256').update(`${this.#options.place}\n${sid}`).digest();
    const [placement, random] = [digest.subarray(0, placementBytes), digest.subarray(-randomBytes)];
    return formatSessionId({ versionSlot: 0, placement, random }, derivedIdKey);
  }
}
