import { randomBytes } from 'node:crypto';
import type { StorageSigns } from './storage-signs.ts';

/** Other requests may use a socket during a call, so several calls are watched. */
const watchedMax = 20;

type Callback = (...results: unknown[]) => unknown;

interface SessionStore {
  get(id: string, done: Callback): unknown;
  set(id: string, session: unknown, done?: Callback): unknown;
}

/**
 * Calls `found` if a session store of the app's own is in memory: it saves a session, and then looks for an id that it cannot have cached,
 * both without leaving the process. `isCertain` is false if the app writes files, to which the store may be saved later.
 */
export function checkOwnStore(given: object, signs: StorageSigns, found: (isCertain: boolean) => void): void {
  const store = given as SessionStore;
  const own = Object.getOwnPropertyDescriptor(store, 'set');
  if (typeof store.set !== 'function' || typeof store.get !== 'function') return;
  const { set } = store;
  let left = watchedMax;

  const stop = (): void => {
    left = 0;
    if (store.set !== watched) return;
    if (own === undefined) Reflect.deleteProperty(store, 'set');
    else Reflect.defineProperty(store, 'set', own);
  };
  const lookUpUnknownId = async (savedId: string): Promise<void> => {
    const hasLeftProcess = signs.beginCall();
    await store.get(randomBytes(24).toString('base64url'), () => {
      if (left === 0 || hasLeftProcess()) return;
      stop();
      if (signs.findLocally({ texts: [savedId], table: /sess/ }) === 'absent') found(!signs.hasWrittenFile);
    });
  };
  function watched(this: SessionStore, ...args: Parameters<SessionStore['set']>): unknown {
    const [id, session, done] = args;
    if (left <= 1) stop();
    if (left === 0 || typeof done !== 'function') return Reflect.apply(set, this, args);
    left -= 1;
    const hasLeftProcess = signs.beginCall();
    return set.call(this, id, session, (...results) => {
      // The app has not asked for this lookup, so its failure must not reach the app.
      if (!results[0] && !hasLeftProcess()) lookUpUnknownId(String(id)).catch(() => {});
      return done(...results);
    });
  }
  Reflect.defineProperty(store, 'set', { value: watched, writable: true, configurable: true });
}
