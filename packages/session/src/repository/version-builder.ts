import {
  applyCommit,
  type Commit,
  inheritResponses,
  type Lifetimes,
  logKeptMs,
  markReplaced,
  nextStamp,
  tombstoneKeptMs,
  type VersionStamp,
  type WorkingRecord,
} from '@limpet/core';
import type { CachedSession } from './cached-session.ts';
import { encodeRecord, formatMark, parseMark } from './stored-record.ts';

export interface VersionBuilderOptions extends Lifetimes {
  /** A name for this process that no other process ever has. */
  readonly writer: string;
  /** How long the response to a request with an Idempotency-Key is stored. Default: `keyLifeMsDefault`. */
  readonly keyLifeMs?: number;
}

/** Applies commits to cached sessions, with the same functions as the session log. */
export class VersionBuilder {
  readonly #options: VersionBuilderOptions;
  #made = 0;

  constructor(options: VersionBuilderOptions) {
    this.#options = options;
  }

  /** `old` is the session that this one replaces. Its stored responses are carried over to the new id. */
  apply(session: CachedSession, commit: Commit, old: CachedSession | null): void {
    const keptFrom = commit.at - logKeptMs(this.#options);
    const changed = [...commit.change.set.keys(), ...commit.change.remove];
    const made = inheritResponses(commit, old);
    const { next, mark, stored } = session;
    // Versions go on after a tombstone.
    const isSuccessor = mark.version === 0 && stored !== null;
    applyCommit(session, this.next(isSuccessor ? parseMark(stored).version : mark.version), made, keptFrom);
    session.queueCommit(changed, [commit.request, ...commit.carries]);
    if (session.deleted || isSuccessor) next.isWhole = true;
    if (old !== null) this.#replace(old, session, made, keptFrom);
  }

  #replace(old: CachedSession, session: CachedSession, commit: Commit, keptFrom: number): void {
    markReplaced(old, this.next(old.mark.version), commit, keptFrom);
    const { next } = session;
    const mark = formatMark(old.mark);
    old.replacedBy = next;
    next.replaces = { id: old.id, mark, set: encodeRecord(old), endsAt: this.endOf(old) };
    next.written = () => {
      old.stored = mark;
      old.replacedBy = null;
    };
  }

  /** Stamps are unique even if the repository loses a version and its number is reused. */
  next(version: number): VersionStamp {
    this.#made += 1;
    return nextStamp(version, `${this.#options.writer}.${this.#made.toString(36)}`);
  }

  /** When the session expires in the repository, in milliseconds since the epoch. */
  endOf(record: WorkingRecord): number {
    return Math.floor(Math.min(record.touchedAt + this.lifeOf(record), record.expiresAt));
  }

  /** How long the repository keeps the record after its last use. */
  lifeOf({ deleted, lifeMs }: WorkingRecord): number {
    return deleted ? tombstoneKeptMs(this.#options) : (lifeMs ?? this.#options.idleMs);
  }
}
