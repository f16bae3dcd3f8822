import { promisify } from 'node:util';
import type { MemoryStoreRules, StoreCallback, StoredSession } from '@limpet/session';
import type { AdoptedStore } from './adopted-store.ts';

/** The packages whose stores keep sessions in the memory of one process. */
export type MemoryStoreKind = 'express-session' | 'memorystore' | '@fastify/session';

type Method = (this: object, ...args: unknown[]) => unknown;

/** A call of the app's `store`, whose original method is `inMemory`. */
interface StoreCall {
  readonly own: AdoptedStore;
  readonly inMemory: (...args: unknown[]) => unknown;
  readonly store: object;
}

/** What a store of the app is to Limpet. */
export type StoreVerdict =
  | ({ readonly kind: 'memory' } & Pick<MemoryStoreRules, 'keepsJson' | 'lifeOf'>)
  /** It is in memory, or may be, and cannot be replaced. */
  | { readonly kind: 'refused'; readonly why: string; readonly isCertain: boolean }
  | { readonly kind: 'own' };

/** The fields of the package `memorystore`. */
interface LruStore {
  readonly options?: { readonly ttl?: unknown; readonly dispose?: unknown };
  readonly serializer?: unknown;
}

const adopted = new WeakMap<object, AdoptedStore>();

/** Whether Limpet keeps the sessions of this store of the app. */
export const isAdopted = (store: object): boolean => adopted.has(store);

/**
 * Sends the calls of adopted memory stores to Limpet. It replaces the methods of the class, so the app keeps its own store object, and
 * wrappers that it has put around a method still run.
 */
export class MemoryStores {
  readonly #kinds = new WeakMap<object, MemoryStoreKind>();
  readonly #keptInMemory: (store: object) => void;

  /** `keptInMemory`: a session of an adopted store has an id that Limpet cannot keep. */
  constructor(keptInMemory: (store: object) => void) {
    this.#keptInMemory = keptInMemory;
  }

  adoptedBy(store: object): AdoptedStore | undefined {
    return adopted.get(store);
  }

  adopt(store: object, own: AdoptedStore): void {
    adopted.set(store, own);
  }

  classify(store: object): StoreVerdict {
    let isChanged = false;
    for (let at = Object.getPrototypeOf(store); at !== null; at = Object.getPrototypeOf(at)) {
      const kind = this.#kinds.get(at);
      if (kind !== undefined && !isChanged) return classifyMemoryStore(kind, store);
      if (kind !== undefined) return { kind: 'refused', why: 'its store extends a memory store', isCertain: false };
      isChanged ||= ['get', 'set', 'destroy'].some((name) => Object.hasOwn(at, name));
    }
    return { kind: 'own' };
  }

  intercept(prototype: object, kind: MemoryStoreKind): void {
    if (this.#kinds.has(prototype)) return;
    this.#kinds.set(prototype, kind);
    for (const [name, replacement] of Object.entries(this.#methods())) {
      const original: unknown = Reflect.get(prototype, name);
      if (typeof original !== 'function') continue;
      const method: Method = function (...args) {
        const own = adopted.get(this);
        const inMemory = (...given: unknown[]): unknown => Reflect.apply(original, this, given);
        return own === undefined
          ? inMemory(...args)
          : Reflect.apply(replacement, null, [{ own, inMemory, store: this }, ...args]);
      };
      Object.defineProperty(prototype, name, { value: method });
    }
  }

  /** Each gets the call, and then the app's arguments. */
  #methods() {
    const all = (store: object): Promise<object> => promisify<object>(Reflect.get(store, 'all')).call(store);
    return {
      get({ own, inMemory }: StoreCall, sid: string, callback: StoreCallback<StoredSession>) {
        own.get(sid, (error, session) => (error || session ? callback(error, session) : inMemory(sid, callback)));
      },
      set: ({ own, inMemory, store }: StoreCall, sid: string, session: StoredSession, callback?: StoreCallback) => {
        if (own.sessions.owns(sid)) return own.sessions.set(sid, session, plain(callback));
        this.#keptInMemory(store);
        return inMemory(sid, session, callback);
      },
      touch: ({ own, inMemory }: StoreCall, sid: string, session: StoredSession, callback?: StoreCallback) =>
        own.sessions.owns(sid) ? own.sessions.touch(sid, session, plain(callback)) : inMemory(sid, session, callback),
      destroy({ own, inMemory }: StoreCall, sid: string | string[], callback?: StoreCallback) {
        inMemory(sid, () => {});
        if (!Array.isArray(sid)) return own.sessions.destroy(sid, plain(callback));
        const each = sid.map((one) => promisify(own.sessions.destroy).call(own.sessions, one));
        return settle(Promise.all(each), plain(callback));
      },
      clear({ own, inMemory }: StoreCall, callback?: StoreCallback) {
        inMemory(() => {});
        settle(own.clear(), plain(callback));
      },
      all({ own, inMemory }: StoreCall, callback?: StoreCallback) {
        inMemory((error: unknown, found: object) => {
          if (error) callback?.(error);
          else
            settle(
              own.all().then((kept) => Object.assign(found, Object.fromEntries(kept))),
              callback,
            );
        });
      },
      length: ({ store }: StoreCall, callback?: StoreCallback) =>
        settle(
          all(store).then((found) => Object.keys(found).length),
          callback,
        ),
      ids: ({ store }: StoreCall, callback?: StoreCallback) => settle(all(store).then(Object.keys), callback),
    };
  }
}

function classifyMemoryStore(kind: MemoryStoreKind, store: object): StoreVerdict {
  if (kind === 'express-session') return { kind: 'memory', keepsJson: true };
  if (kind === '@fastify/session')
    return Reflect.get(store, 'store')?.constructor === Map ? { kind: 'memory', keepsJson: false } : { kind: 'own' };
  const { options = {}, serializer = JSON } = store as LruStore;
  if (serializer !== JSON || options.dispose !== undefined)
    return { kind: 'refused', why: 'its memorystore has a serializer or a dispose function', isCertain: true };
  const { ttl } = options;
  const lifeOf = (session: StoredSession, sid: string): number | null => {
    const ms: unknown = typeof ttl === 'function' ? ttl(options, session, sid) : ttl;
    return typeof ms === 'number' && ms > 0 ? ms : null;
  };
  return { kind: 'memory', keepsJson: true, lifeOf };
}

/** A memory store calls back without arguments after a change. */
const plain =
  (callback?: StoreCallback): StoreCallback =>
  (error) =>
    error ? callback?.(error) : (callback as (() => void) | undefined)?.();

/** `nextTick` keeps an exception in the callback from becoming a promise rejection. */
function settle(result: Promise<unknown>, callback: StoreCallback = () => {}): void {
  result.then(
    (found) => process.nextTick(callback, null, found),
    (error: unknown) => process.nextTick(callback, error),
  );
}
