import { isStandInId, type RepositoryEngine, type SessionStore } from '@limpet/session';
import type { SessionCalls } from './former-sessions.ts';
import { hasName } from './store-identity.ts';

/**
 * Redis lacks the id of a session that only Limpet 0.1.0 has used, so `store.all` lists it under a stand-in. This lets the app read and end
 * it by that, and passes all other calls on to `calls`.
 */
export function withStandInIds(
  calls: SessionCalls,
  sessions: SessionStore,
  repository: RepositoryEngine,
  names: readonly string[],
): SessionCalls {
  const find = async (sid: string) => {
    const found = await repository.findByStandIn(sid);
    return found !== null && hasName(found.attributes, names) ? found : null;
  };
  return {
    get(sid, callback) {
      if (!isStandInId(sid)) return calls.get(sid, callback);
      sessions.list((show) => find(sid).then((found) => found && show(found)), callback);
    },
    destroy(sid, callback) {
      if (!isStandInId(sid)) return calls.destroy(sid, callback);
      sessions.list(async (show) => {
        const found = await find(sid);
        if (found !== null && show(found) !== null) await repository.endByStandIn(sid);
        return null;
      }, callback);
    },
    set(sid, session, callback, options) {
      if (!isStandInId(sid)) return calls.set(sid, session, callback, options);
      const error = new Error(
        'this session is from Limpet 0.1.0: until its user returns, it can only be read or destroyed',
      );
      setImmediate(() => (callback ? callback(error) : process.emitWarning(error)));
    },
    touch: (...args) => calls.touch(...args),
    compareAndSet: (...args) => calls.compareAndSet(...args),
  };
}
