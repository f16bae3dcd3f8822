import {
  applyCommit,
  bounds,
  type Commit,
  keyLifeMsDefault,
  type Lifetimes,
  logKeptMs,
  markReplaced,
  type RequestId,
  storedResponsesOf,
  tombstoneKeptMs,
  type VersionStamp,
} from '@limpet/core';
import type { CommitInput } from '../engine/engine.ts';
import type { CachedSession } from './cached-session.ts';
import { encodeRecord, formatMark } from './stored-record.ts';

export interface VersionBuilderOptions extends Lifetimes {
  /** A name for this process that no other process ever has. */
  readonly writer: string;
  /** How long the response to a request with an Idempotency-Key is stored. Default: `keyLifeMsDefault`. */
  readonly keyLifeMs?: number;
}

const noView = { term: 0, number: 0 } as const;

/** Applies commits to cached sessions, with the same functions as the session log. */
export class VersionBuilder {
  readonly #options: VersionBuilderOptions;
  #made = 0;

  constructor(options: VersionBuilderOptions) {
    this.#options = options;
  }

  commitOf(session: CachedSession, request: RequestId, input: CommitInput, at: number): Commit {
    const { keyed, answer, carries, ...made } = input;
    const { createdAt, expiresAt, log, mark } = session.record;
    const until = Math.min(at + (this.#options.keyLifeMs ?? keyLifeMsDefault), expiresAt);
    return {
      ...{ ...made, request, answer, at },
      ordinal: (log.get(request)?.commits ?? 0) + 1,
      carries: carries.map((carried) => carried.request),
      kept: storedResponsesOf({ request, keyed, answer }, carries, until),
      create: mark.version === 0 ? { createdAt, expiresAt } : null,
    };
  }

  /** `old` is the session that this one replaces. Its stored responses are carried over to the new id. */
  apply(session: CachedSession, commit: Commit, old: CachedSession | null): void {
    const { record } = session;
    const keptFrom = commit.at - logKeptMs(this.#options);
    const changed = [...commit.change.set.keys(), ...commit.change.remove];
    session.noteBefore(changed);
    const made = old === null ? commit : { ...commit, kept: [...old.record.kept.values(), ...commit.kept] };
    applyCommit(record, this.next(record.mark.version), made, keptFrom, bounds);
    session.noteCommit(changed, [commit.request, ...commit.carries]);
    if (record.deleted) session.next.isWhole = true;
    if (old !== null) this.#bury(old, session, made, keptFrom);
  }

  #bury(old: CachedSession, session: CachedSession, commit: Commit, keptFrom: number): void {
    markReplaced(old.record, this.next(old.record.mark.version), commit, keptFrom, bounds);
    const { next } = session;
    const mark = formatMark(old.record.mark);
    old.replacedBy = next;
    next.bury = { id: old.id, mark, set: encodeRecord(old.record), endsAt: this.endOf(old) };
    next.written = () => {
      old.stored = mark;
      old.replacedBy = null;
    };
  }

  /** Stamps are unique even if the repository loses a version and its number is reused. */
  next(version: number): VersionStamp {
    this.#made += 1;
    return { version: version + 1, view: noView, by: `${this.#options.writer}.${this.#made.toString(36)}` };
  }

  /** When the session expires in the repository, in milliseconds since the epoch. */
  endOf({ record }: CachedSession): number {
    const lifeMs = record.deleted ? tombstoneKeptMs(this.#options) : (record.lifeMs ?? this.#options.idleMs);
    return Math.floor(Math.min(record.touchedAt + lifeMs, record.expiresAt));
  }
}
