/**
 * Limpet's sessions under @fastify/session:
 *
 *     app.register(fastifySession, { ...limpet(), secret });
 *
 * This is separate from `limpet/fastify`, because that and @fastify/session both declare `request.session`.
 */
import type { IncomingMessage } from 'node:http';
import {
  cookieName,
  currentRuntime,
  ExplicitStore,
  limpetMark,
  type SchemaOptions,
  type StoreCallback,
  type StoredSession,
} from '@limpet/session';

/** Pass all of these options to @fastify/session. */
export interface LimpetOptions {
  readonly store: {
    // `never` fits any session type that the app declares.
    get(sid: string, callback: (error: unknown, session?: never) => void): void;
    set(sid: string, session: object, callback: (error?: unknown) => void): void;
    /** For @fastify/session 11.2 and later. */
    compareAndSet(sid: string, generation: string, session: object, callback: (error?: unknown) => void): void;
    destroy(sid: string, callback: (error?: unknown) => void): void;
  };
  /** Generates ids by which the balancer finds the session's node. */
  readonly idGenerator: (request?: { readonly raw: object }) => string;
  /** The cookie that the balancer reads. */
  readonly cookieName: string;
  readonly saveUninitialized: false;
}

/** Returns the options for @fastify/session. `options` are as for `session()`. */
export function limpet(options?: SchemaOptions): LimpetOptions {
  const store = new ExplicitStore(options);
  let isInUse = false;
  const shown: LimpetOptions['store'] = {
    get: (sid, callback) => store.get(sid, callback as StoreCallback<StoredSession | null>),
    set: (sid, session, callback) => store.set(sid, session as StoredSession, callback),
    compareAndSet: (sid, generation, session, callback) =>
      store.compareAndSet(sid, generation, session as StoredSession, callback),
    destroy: (sid, callback) => store.destroy(sid, callback),
  };
  const idGenerator: LimpetOptions['idGenerator'] = (request) => {
    isInUse ||= (Reflect.get(request ?? {}, 'sessionStore') ?? shown) === shown;
    if (!isInUse) currentRuntime()?.reportReplacedStore();
    return store.begin(request?.raw as IncomingMessage);
  };
  return {
    store: shown,
    idGenerator: Object.assign(idGenerator, { [limpetMark]: shown }),
    cookieName: cookieName(),
    saveUninitialized: false,
  };
}
