import type { SessionId } from '@limpet/core';

/** A session's parts by the names they are stored under (stored-record.ts). */
export type StoredFields = ReadonlyMap<string, Uint8Array>;

/** A session as a repository has it: one version, whole. */
export interface StoredVersion {
  /** Names this version; no two are named alike. */
  readonly mark: string;
  readonly fields: StoredFields;
  /** Last use that was noted with it, in milliseconds since the epoch; undefined: the repository keeps count itself, so it is in use. */
  readonly touchedAt?: number | undefined;
}

/** A session that ends in the same write as another begins. What is left of it: nothing but these. */
export interface ReplacedSession {
  readonly id: SessionId;
  readonly mark: string;
  readonly set: StoredFields;
  /** Milliseconds since the epoch. */
  readonly endsAt: number;
}

/** One version made out of another. */
export interface VersionWrite {
  /** The version that it was made of; null: there must be none. */
  readonly from: string | null;
  readonly mark: string;
  readonly set: StoredFields;
  readonly remove: ReadonlySet<string>;
  /** `set` is all of it: attributes that are there and not in it go. */
  readonly isWhole: boolean;
  /** Last use of it, in milliseconds since the epoch. */
  readonly touchedAt: number;
  /** When the repository forgets it, in milliseconds since the epoch. */
  readonly endsAt: number;
  readonly bury: ReplacedSession | null;
}

/** Hears of what others do, in the order of the answers on the same connection. */
export interface RepositoryListener {
  /** The session may have changed or ended. */
  changed(name: string): void;
  /** A connection was lost: nothing is known of what has changed since. */
  lost(): void;
  /** Somebody has emptied the repository. */
  emptied(): void;
  /** A connection error or an error reply, without secrets: for the log and `status`. */
  trouble(why: string): void;
  /** For the log only. */
  notice(text: string): void;
}

/**
 * A store of versions that several clusters may share. Every promise rejects when the connection is lost, which says
 * nothing about a write, or with a Rejection; none of them has a time limit of its own.
 */
export interface RepositoryClient {
  /** Whether `changed` tells of every change to what this client has loaded or written; else each use must load. */
  readonly isTracking: boolean;
  /** How often it is told that a session is in use, in milliseconds. */
  readonly usedEveryMs: number;
  /** What the repository calls the session: what `changed` names. */
  nameOf(id: SessionId): string;
  load(id: SessionId): Promise<StoredVersion | null>;
  /** All of it or nothing. `conflict`: the version there is another than `from`. `too-large`: more than its servers take. A write that is sent twice is `done` twice. */
  write(id: SessionId, write: VersionWrite): Promise<'done' | 'conflict' | 'too-large'>;
  /** Moves the end of a session that has not changed otherwise; gives the version there is. */
  extend(id: SessionId, endsAt: number, set: StoredFields, touchedAt: number): Promise<string | null>;
  /** Resolves when the repository answers at all. */
  ping(): Promise<unknown>;
  /** Ends every session whose attribute, stored under this name, matches; gives what it calls them. Others hear of it, this process does not. */
  endAll(field: string, matches: (value: Uint8Array) => boolean, endsAt: number): AsyncIterable<string>;
  close(): Promise<void>;
}
