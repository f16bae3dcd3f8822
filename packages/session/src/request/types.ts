import type { SessionCookie } from '../cookie/session-cookie.ts';

/**
 * What an app keeps in a session. Extend it by declaration merging:
 *
 *     declare module 'limpet' {
 *       interface SessionData { cart: Item[] }
 *     }
 */
// biome-ignore lint/suspicious/noEmptyInterface: filled by the app
export interface SessionData {}

/** As in express-session, `error` is undefined or null on success. */
export type SessionCallback = (error?: Error | null) => void;

/**
 * The methods of `req.session`. The asynchronous ones take a callback or return a promise. `save` and `destroy` wait until the change is in
 * the session log or the repository. Methods that need to send a cookie throw LIMPET_HEAD_SENT after the response head.
 */
export interface SessionMethods {
  /** Generated on first access, so an empty session has an id too. */
  readonly id: string;
  /** Attributes of the cookie as this response would send it. Changing one sends the cookie again. */
  readonly cookie: SessionCookie;
  /** A new id and an empty session; the old one ends in the same write. `req.session` is a new object afterwards. */
  regenerate(): Promise<void>;
  regenerate(callback: SessionCallback): this;
  /** A new id with the same data; the old id ends in the same write. */
  renew(): Promise<void>;
  renew(callback: SessionCallback): this;
  /** Ends the session now, for the requests still running on it too, and clears the cookie. */
  destroy(): Promise<void>;
  destroy(callback: SessionCallback): this;
  /** Commits now instead of at the end of the request. */
  save(): Promise<void>;
  save(callback: SessionCallback): this;
  /** Like `rollback`, with the signature of express-session. Fails if the session has ended. */
  reload(): Promise<void>;
  reload(callback: SessionCallback): this;
  /**
   * An atomic update: `change` gets a copy of the attributes, which is applied when it returns. Nothing changes if it throws or returns a
   * promise (LIMPET_UPDATE_ASYNC). Returns the result of `change`.
   */
  update<Result>(change: (session: Partial<SessionData>) => Result): Result;
  /**
   * Undoes this request's uncommitted changes, except in attributes that another running request has used. Returns the names of attributes
   * that may still hold a change. Read objects again afterwards: earlier references no longer belong to the session.
   */
  rollback(): readonly string[];
  /** Resets the idle timeout, as every request of the session does automatically. */
  touch(): this;
}

/** `req.session`. */
export type Session = SessionMethods & Partial<SessionData>;
