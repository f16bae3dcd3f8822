import type { SessionId } from '@limpet/core';
import type { StoredSession } from '../store/stored-session.ts';

/** A session's fields by name (stored-record.ts). */
export type StoredFields = ReadonlyMap<string, Uint8Array>;

/** A session as a repository has it: one version, whole. */
export interface StoredVersion {
  /** Only in a list, and only if the repository has it. */
  readonly id?: SessionId | undefined;
  /** Identifies this version uniquely. */
  readonly mark: string;
  readonly fields: StoredFields;
  /** The last recorded use, in milliseconds since the epoch. Undefined if the repository enforces the idle timeout itself. */
  readonly touchedAt?: number | undefined;
  /** When it expires in a repository that does, by this machine's clock. Undefined if that is unknown. */
  readonly endsAt?: number | undefined;
}

/** A session that ends in the write that creates its successor. `set` has the fields of its tombstone. */
export interface ReplacedSession {
  readonly id: SessionId;
  readonly mark: string;
  readonly set: StoredFields;
  /** Milliseconds since the epoch. */
  readonly endsAt: number;
}

/** A conditional write of a new version. */
export interface VersionWrite {
  /** The expected version. Null means that the session must not exist. */
  readonly from: string | null;
  readonly mark: string;
  readonly set: StoredFields;
  readonly remove: ReadonlySet<string>;
  /** `set` is the whole session, and other stored attributes are deleted. */
  readonly isWhole: boolean;
  /** The last use, in milliseconds since the epoch. */
  readonly touchedAt: number;
  /** When it expires in the repository, in milliseconds since the epoch. */
  readonly endsAt: number;
  readonly replaces: ReplacedSession | null;
}

/** A use of a session. It counts only while the session lives and has the idle timeout that `endsAt` was computed from. */
export interface RecordedUse extends Pick<VersionWrite, 'set' | 'touchedAt' | 'endsAt'> {
  /** The attribute with the session's own idle timeout. */
  readonly idleTimeout: Uint8Array | undefined;
}

/** The values of `--connect-redis`. */
export type WantedFormerUse = 'auto' | 'share' | 'move' | 'ignore';

/** `watch`: Redis has had no sessions at all. The first that the app opens in connect-redis' keys makes it `share`. */
export type FormerUse = 'watch' | 'share' | 'move' | 'ignore';

/** Begins the ids that Limpet makes for connect-redis' keys. */
export const sharedIdStart = 'limpet_';

/** How long the app wants a session to live from now on. */
export interface FormerLife {
  readonly ms: number;
  /** Whether the session's cookie has a lifetime. */
  readonly isOfCookie: boolean;
}

export interface FormerSession {
  readonly sid: string;
  readonly session: StoredSession;
  /** The life that connect-redis has given the session; infinite if its cookie alone decides. */
  readonly lifeMsMax: number;
  remove(): Promise<unknown>;
}

/** The sessions that connect-redis keeps on the same server. `stores` are the names of an adopted store. */
export interface FormerStoreSessions {
  readonly use: FormerUse;
  /** Resolves when `use` follows from what the server has. */
  readonly decided: Promise<void>;
  /** Changes nothing on the server, and waits for it as long as it takes. Rejects if that denies what the operator has asked for. */
  decide(wanted: WantedFormerUse): Promise<void>;
  /** The app has a store that Limpet adopts. Without one, no such session is the app's. */
  adopted(): void;
  /** Whether the app's machines write new sessions there. */
  isShared(): Promise<boolean>;
  find(sid: string, stores: readonly string[]): Promise<FormerSession | null>;
  /** Whether this process has lately found or saved the session. */
  knows(sid: string): boolean;
  /** These two give at most `lifeMsMax`. They resolve with false if the session must exist, and does not. */
  save(sid: string, json: string, life: FormerLife, mustExist: boolean): Promise<boolean>;
  prolong(sid: string, life: FormerLife): Promise<boolean>;
  remove(sid: string): Promise<unknown>;
  /** Yields only sessions that are known to be this app's, and some perhaps twice. */
  list(stores: readonly string[]): AsyncIterable<FormerSession>;
  /** `find` returns none of the present sessions for this store any more. */
  clear(store: string, isOwn: (sid: string) => boolean): Promise<void>;
}

/** Receives the repository's events, in order with the replies on the same connection. */
export interface RepositoryListener {
  /** The session may have changed or ended. */
  changed(name: string): void;
  /** A connection was lost, so invalidations may have been missed. */
  lost(): void;
  /** The repository was flushed. */
  emptied(): void;
  /** A connection error or an error reply, without secrets: for the log and `status`. */
  trouble(why: string): void;
  /** For the log only. */
  notice(text: string): void;
}

/**
 * A versioned store that several clusters may share. A method rejects with a Rejection if the server refuses it, or with another error if
 * the connection is lost, in which case a write's outcome is unknown. No method has its own timeout.
 */
export interface RepositoryClient {
  /** Whether `changed` reports every change to sessions that this client has loaded or written. If not, each request has to load. */
  readonly isTracking: boolean;
  /** How long after a change any client may still serve the former version from its cache. */
  readonly leaseMs: number;
  /** How often the expiry of a session in use is refreshed. */
  readonly usedEveryMs: number;
  /** The session's key in the repository, as passed to `changed`. */
  nameOf(id: SessionId): string;
  load(id: SessionId): Promise<StoredVersion | null>;
  /** Atomic and idempotent. Returns `conflict` if the stored version is not `from`, and `too-large` above the server's size limit. */
  write(id: SessionId, write: VersionWrite): Promise<'done' | 'conflict' | 'too-large'>;
  /** Refreshes the expiry without creating a version. Returns the stored version. */
  extend(id: SessionId, use: RecordedUse): Promise<string | null>;
  /** Resolves if the repository is reachable. */
  ping(): Promise<unknown>;
  /** Resolves once every server has replied on the connection that carries its invalidations. */
  confirm?(): Promise<unknown>;
  /** Tries the commands that sessions need. */
  check?(): Promise<unknown>;
  /** The time since any process of this app began `endAll`. Absent if the repository evicts sessions, and has no `endAll`. */
  sinceEndingMs?(): Promise<number>;
  /**
   * Ends every session of this app whose `field` matches, and yields their keys after `changed`. A tombstone expires at `endsAt` plus its session's own idle
   * timeout.
   */
  endAll(field: string, matches: (value: Uint8Array) => boolean, endsAt: number): AsyncIterable<string>;
  /** Yields every session of this app, some perhaps twice. Absent if the repository cannot be searched. */
  list?(): AsyncIterable<StoredVersion & { readonly name: string }>;
  /** These two take a name from `list`, for a session whose id is unknown. `endsAt` is as for `endAll`. */
  loadNamed?(name: string): Promise<StoredVersion | null>;
  endNamed?(name: string, endsAt: number): Promise<unknown>;
  /** The site has left the repository. To a client that starts afterwards, each present session has ended until it is written again. */
  depart?(): Promise<void>;
  /** Like `load`, but with the sessions that `depart` hides. */
  loadDeparted?(id: SessionId): Promise<StoredVersion | null>;
  readonly former?: FormerStoreSessions;
  close(): Promise<void>;
}
