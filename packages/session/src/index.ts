export { decode, encode } from './codec.ts';
export type * from './context.ts';
export { runtimeSymbol } from './context.ts';
export { currentExchange, exchangeChannel, followExchanges } from './current-exchange.ts';
export type * from './engine.ts';
export { enterSession } from './enter-session.ts';
export { lock } from './lock.ts';
export { noteBegun, type SessionMiddleware, session } from './middleware.ts';
export type { SessionOptions } from './options.ts';
export { refuseUncaught } from './own-errors.ts';
export type { RepositoryEngine, RepositoryEngineOptions } from './repository/open.ts';
export { RequestSession } from './request-session.ts';
export type { SchemaOptions } from './schema.ts';
export { type CookieOptions, ResponseCookie, type SameSite, type SessionCookie } from './session-cookie.ts';
export { SessionStore, type StoreCallback } from './session-store.ts';
export { matcherOf, sessions } from './sessions.ts';
export {
  cookieName,
  peersNow,
  randomRequestId,
} from './standalone.ts';
export type { StoredSession } from './store-request.ts';
export type { Session, SessionCallback, SessionData, SessionMethods } from './types.ts';
export { MissingSessionCounter } from './unheld-ids.ts';
export { unloadedBy, warnFailed } from './verdict.ts';
export { contract, loadedFrom, version } from './version.ts';
export { withSession } from './with-session.ts';
export { EngineCounters } from './work.ts';

/** The engines of sessions that are not in the nodes' memory: loaded where they are asked for, since each file costs every start. */
export const loadStores = () => import('./stores.ts');
