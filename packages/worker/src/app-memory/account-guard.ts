import type { ServerResponse } from 'node:http';
import { attempt } from '@limpet/core';
import type { MemoryFindings } from './memory-findings.ts';
import type { StorageSigns } from './storage-signs.ts';
import { digestUser, isCounter, isOtherUser, namesOf, shareName } from './user-digest.ts';

/** The attribute of a session that says who has signed in. It is not inside `passport`, so that its change cannot undo a sign-out. */
const attribute = 'limpetUser';
/** Digests that are remembered. A forgotten one is compared again. */
const confirmedMax = 20_000;
/** Lookups of kept users that fail in a row before the warning. */
const failuresMin = 3;

const remedy =
  'Keep accounts in a database, give them random ids, or end sessions at each restart with --adopt-sessions off';
const texts = {
  replaced: `a user id in a stored session belongs to a different person in this process, so that user was signed out. ${remedy}`,
  doubtful: `a user id in a stored session has a different name in this process than it had at sign-in. The user stays signed in, because the account may have been renamed. But if the app numbers its accounts in memory, users get each other's accounts after a restart or at another node. ${remedy}`,
  failing:
    'deserializeUser keeps failing for users who signed in at another process, who then get errors. Have it return false for an unknown user. If accounts are in memory, keep them in a database, or start with --adopt-sessions off',
  numbered: `a session has a small number as its user id, and the app does not seem to use a database. If the app numbers its accounts in memory, users get each other's accounts after a restart or at another node. ${remedy}`,
};

/** A table of SQLite that may have accounts. */
const accountTable = /^[^(]*(?:user|account|member|customer|person|people|admin|auth|login)|password|e_?mail/;

type SessionData = Record<string, unknown>;

/** The request of Express or Fastify. */
interface SessionRequest {
  readonly method?: string;
  readonly session?: SessionData;
  readonly sessionStore?: object;
  readonly res?: ServerResponse;
}

type Done = (error: unknown, result?: unknown) => void;

/** The Authenticator of Passport calls back, and that of @fastify/passport returns promises. */
interface Authenticator {
  serializeUser(user: unknown, request?: SessionRequest, done?: Done): unknown;
  deserializeUser(id: unknown, request?: SessionRequest, done?: Done): unknown;
  registerUserDeserializer?(deserializer: unknown): unknown;
}

/** Takes the outcome of a lookup, and returns the user that the app gets. */
type LookupEnd = (error: unknown, user: unknown) => unknown;

/**
 * Sessions outlive a process, and accounts in its memory do not. If their numbers begin anew, a kept session would sign its user in as a
 * stranger. With Passport, the guard ends such a sign-in if the accounts can be nowhere but in memory. Otherwise it only warns, because a
 * renamed user of a database looks the same.
 */
export class AccountGuard {
  readonly #findings: MemoryFindings;
  readonly #signs: StorageSigns;
  readonly #isKept: (store: object) => boolean;
  /** Digests that this process has seen to be right. Such a user may change in any way here. */
  readonly #confirmed = new Set<string>();
  /** Failed lookups in a row of users that are not confirmed, and whether those of confirmed ones work. */
  #failures = 0;
  #othersWork: 'no' | 'before' | 'meanwhile' = 'no';
  #hasCheckedNumber = false;
  /** A lookup has used a socket or a file, or a user was found in a file. */
  #hasStoredAccounts = false;
  /** The first authenticator that has got a function for lookups. With several, one id may rightly mean several people. */
  #authenticator: Authenticator | null = null;
  #hasSeveral = false;

  /** `isKept`: whether Limpet keeps the sessions of this store. */
  constructor(findings: MemoryFindings, signs: StorageSigns, isKept: (store: object) => boolean) {
    this.#findings = findings;
    this.#signs = signs;
    this.#isKept = isKept;
  }

  /** Call before the first authenticator is made, which binds these methods. */
  guardPassport(prototype: Authenticator): void {
    const guard = this;
    const { serializeUser, deserializeUser, registerUserDeserializer } = prototype;
    if (registerUserDeserializer !== undefined) {
      prototype.registerUserDeserializer = function (deserializer) {
        guard.#onRegister(this);
        return registerUserDeserializer.call(this, deserializer);
      };
      // Here the session is replaced after `serializeUser`, so the digest is written when the sign-in is done (`guardFastifySignIn`).
      prototype.deserializeUser = async function (id, request) {
        const end = guard.#beginLookup(id, request);
        const user = await (deserializeUser.call(this, id, request) as Promise<unknown>).catch((error: unknown) => {
          end?.(error, null);
          throw error;
        });
        return end === null ? user : end(null, user);
      };
      return;
    }
    prototype.serializeUser = function (user, request, done) {
      if (typeof done !== 'function') return serializeUser.call(this, user, request, done);
      return serializeUser.call(this, user, request, (error, id) => {
        if (!error) guard.#onSignIn(request, id, user);
        done(error, id);
        // With `keepSessionInfo`, Passport has copied the digest of the former user.
        if (!error) guard.#onSignIn(request, id, user);
      });
    };
    prototype.deserializeUser = function (id, request, done) {
      if (typeof id === 'function') guard.#onRegister(this);
      const end = typeof done === 'function' ? guard.#beginLookup(id, request) : null;
      if (end === null) return deserializeUser.call(this, id, request, done);
      return deserializeUser.call(this, id, request, (error, user) => done?.(error, end(error, user)));
    };
  }

  guardFastifySignIn(prototype: {
    logIn(request: SessionRequest, user: unknown, options: unknown): unknown;
    key: string;
  }): void {
    const guard = this;
    const { logIn } = prototype;
    prototype.logIn = async function (request, user, options) {
      await logIn.call(this, request, user, options);
      guard.#onSignIn(request, request.session?.[this.key], user);
    };
  }

  /** Call when a session that Limpet keeps is saved. Returns true when no further session needs to be shown. */
  onSave(session: SessionData): boolean {
    if (this.#hasCheckedNumber || attribute in session || !hasNumberedUser(session)) return this.#hasCheckedNumber;
    if (!this.#signs.hasAny) this.#findings.add('accounts', { text: texts.numbered, withOneNode: true });
    this.#hasCheckedNumber = true;
    return true;
  }

  #onRegister(authenticator: Authenticator): void {
    this.#authenticator ??= authenticator;
    this.#hasSeveral ||= authenticator !== this.#authenticator;
  }

  /** Null if the guard leaves the request alone. */
  #sessionOf(request: SessionRequest | undefined): SessionData | null {
    const session = request?.sessionStore && this.#isKept(request.sessionStore) ? (request.session ?? null) : null;
    // An app may make its authenticators on demand, so the next process may have only one when it reads this session.
    if (session !== null && this.#hasSeveral) Reflect.deleteProperty(session, attribute);
    return this.#hasSeveral ? null : session;
  }

  #onSignIn(request: SessionRequest | undefined, id: unknown, user: unknown): void {
    const session = this.#sessionOf(request);
    if (session === null) return;
    this.#record(session, tryDigest(id, user));
    this.#othersWork = this.#failures > 0 ? 'meanwhile' : 'before';
  }

  #beginLookup(id: unknown, request: SessionRequest | undefined): LookupEnd | null {
    const session = this.#sessionOf(request);
    if (session === null) return null;
    const before = String(session[attribute] ?? '');
    const isFromStorage = this.#confirmed.has(before) ? null : this.#beginUnconfirmed();
    return (error, user) => {
      if (isFromStorage === null) this.#othersWork = error ? 'no' : this.#failures > 0 ? 'meanwhile' : 'before';
      else if (error) this.#onFailure(error, isFromStorage);
      else if (user) this.#failures = 0;
      if (error || !user) return user;
      const now = tryDigest(id, user);
      // What comes from a database has outlived the process too. There, other names mean that the user was renamed.
      const isDoubtful = isFromStorage !== null && !isFromStorage() && now !== null && isOtherUser(before, now);
      if (isDoubtful && this.#isStranger(id, user, shareName(before, now))) {
        Reflect.deleteProperty(session, attribute);
        return false;
      }
      this.#record(session, now);
      if (request?.res !== undefined && request.method !== 'GET') this.#recordAtEnd(request.res, session, id, user);
      return user;
    };
  }

  #beginUnconfirmed(): () => boolean {
    if (this.#hasStoredAccounts) return () => true;
    const hasLeftProcess = this.#signs.beginCall();
    return () => (this.#hasStoredAccounts ||= hasLeftProcess());
  }

  /** For a user whose names have changed. Reports what it finds, and returns true only if no database can be behind the lookup. */
  #isStranger(id: unknown, user: unknown, sharesName: boolean): boolean {
    if (!isCounter(id)) return false;
    const presence = this.#signs.findLocally({ texts: namesOf(user), table: accountTable });
    this.#hasStoredAccounts = presence === 'found';
    if (this.#hasStoredAccounts) return false;
    // Any server may have filled a cache, also before the first lookup.
    const isCertain = presence === 'absent' && !this.#signs.hasServer && !sharesName;
    if (isCertain) this.#findings.add('accounts in memory', { text: texts.replaced, withOneNode: true });
    else this.#findings.add('accounts', { text: texts.doubtful, withOneNode: true });
    return isCertain;
  }

  /** The request may rename its user, and be the last one in this process. The session middleware saves when `end` is called. */
  #recordAtEnd(res: ServerResponse, session: SessionData, id: unknown, user: unknown): void {
    const [end, digest] = [res.end, session[attribute]];
    const endRecorded = (...args: unknown[]): unknown => {
      if (session[attribute] === digest) this.#record(session, tryDigest(id, user));
      return Reflect.apply(end, res, args);
    };
    res.end = endRecorded as typeof end;
  }

  #record(session: SessionData, digest: string | null): void {
    if (digest === null) return;
    if (session[attribute] !== digest) session[attribute] = digest;
    this.#confirmed.add(digest);
    if (this.#confirmed.size > confirmedMax) this.#confirmed.delete(this.#confirmed.values().next().value as string);
  }

  /** An error ends no sign-in, because a database may be down. It is not if other lookups work, or if this one has found nobody. */
  #onFailure(error: unknown, isFromStorage: () => boolean): void {
    if (this.#failures === 0 && this.#othersWork === 'meanwhile') this.#othersWork = 'before';
    this.#failures += 1;
    if (this.#failures < failuresMin) return;
    const isUnknown = /^Failed to deserialize user out of session/i.test(Object(error).message);
    if (isUnknown || this.#othersWork === 'meanwhile' || (this.#othersWork === 'before' && !isFromStorage()))
      this.#findings.add('Passport', { text: texts.failing, withOneNode: true });
  }
}

/** A getter of the app's user may throw, and an id may be nothing that JSON knows. Neither may fail the request. */
const tryDigest = (id: unknown, user: unknown): string | null => attempt(() => digestUser(id, user), null);

const userKey =
  /^(?:(?:current|auth|logged_?in)?_?(?:user|account|member|customer|admin|player)_?(?:id|no|number|index)?|uid)$/i;
const isSmallNumber = (value: unknown): boolean => typeof value !== 'object' && /^\d{1,6}$/.test(String(value));

/** `userId: 3`, `user: { id: 3 }`, and these one level down, as in `passport: { user: 3 }`. */
function hasNumberedUser(data: SessionData, depth = 1): boolean {
  // It runs for each save, and `Object.entries` is slow for a session, which has hidden properties.
  return Object.keys(data).some((key) => {
    const value = data[key] as SessionData | null | undefined;
    return userKey.test(key) || key === 'passport'
      ? isSmallNumber(value) || isSmallNumber(value?.id) || isSmallNumber(value?.user)
      : depth > 0 && value?.constructor === Object && hasNumberedUser(value, depth - 1);
  });
}
