import {
  applyCommit,
  bytesAdded,
  type Commit,
  type CommitDecision,
  decideCommit,
  logKeptFrom,
  markDeleted,
  markReplaced,
  numberOf,
  type RequestLogBounds,
  snapshot,
  touch,
  type VersionStamp,
  type View,
  type WorkingRecord,
  workingRecord,
} from '@limpet/core';
import type { SessionLog } from '@limpet/transport';
import type { LiveSession } from './live-sessions.ts';

export type CommitOutcome =
  | Exclude<CommitDecision, { readonly kind: 'make' }>
  | { readonly kind: 'new'; readonly mark: VersionStamp }
  /** The log has no room: nothing has changed. */
  | { readonly kind: 'unwritable' };

/** Replaces the address in a tombstone's version stamp when the session was lost with its node. */
export const lostBy = 'lost';

/** Commits changes to the sessions whose primary this worker is. All writes to the log are synchronous. */
export class HomeCommits {
  readonly #log: SessionLog;
  readonly #address: string;
  readonly #bounds: RequestLogBounds;
  readonly #logKeptMs: number;
  readonly #adopted: (log: string) => void;

  constructor(options: {
    readonly log: SessionLog;
    readonly address: string;
    readonly bounds: RequestLogBounds;
    readonly logKeptMs: number;
    /** A live session was copied from this log. */
    readonly adopted: (log: string) => void;
  }) {
    this.#log = options.log;
    this.#adopted = options.adopted;
    this.#address = options.address;
    this.#bounds = options.bounds;
    this.#logKeptMs = options.logKeptMs;
  }

  /** `old` is the session that this one replaces (`commit.bury`). */
  make(session: LiveSession, old: LiveSession | null, commit: Commit, view: View): CommitOutcome {
    const { record, running } = session;
    const decision = decideCommit(record, old?.record ?? null, commit);
    if (decision.kind !== 'make') return decision;
    const { commit: made } = decision;
    const mark = this.#next(record, view);
    const keptFrom = logKeptFrom(record, running, made.at, this.#logKeptMs);
    const replaced = old === null ? null : this.#next(old.record, view);
    const tombstone = old === null || replaced === null ? null : workingRecord(snapshot(old.record));
    if (tombstone !== null && replaced !== null) markReplaced(tombstone, replaced, made, keptFrom, this.#bounds);
    if (!made.destroy && !this.adopt(session)) return { kind: 'unwritable' };
    const bytes = record.bytes + bytesAdded(record.attributes, made.change);
    // A log-out does not copy its session first: that could use up the reserve of a full log.
    const change = session.isAdopted
      ? ({ kind: 'change', id: record.id, change: { mark, commit: made, keptFrom }, bytes } as const)
      : ({ kind: 'whole', record: this.#resultOf(record, mark, made, keptFrom) } as const);
    // One append, so that a crash leaves exactly one of the two ids valid.
    const entries = tombstone === null ? [change] : [change, { kind: 'whole', record: snapshot(tombstone) } as const];
    if (!this.#log.write(entries, made.destroy)) return { kind: 'unwritable' };
    applyCommit(record, mark, made, keptFrom, this.#bounds);
    session.isAdopted = true;
    session.loggedUseAt = record.touchedAt;
    if (old !== null && replaced !== null) markReplaced(old.record, replaced, made, keptFrom, this.#bounds);
    this.#log.shorten(record);
    return { kind: 'new', mark };
  }

  /** Copies the session into this worker's log, unless it is there. Returns false if the log is full. */
  adopt(session: LiveSession, usesReserve = false): boolean {
    if (session.isAdopted) return true;
    const { record } = session;
    const entry = this.#log.find(record.id);
    const from = entry === null || this.#log.isOwn(entry) ? null : this.#log.logOf(entry).name;
    if (!this.#log.write([{ kind: 'whole', record: snapshot(record) }], usesReserve)) return false;
    session.isAdopted = true;
    session.loggedUseAt = record.touchedAt;
    if (from !== null && !record.deleted) this.#adopted(from);
    return true;
  }

  /** Ends an expired or lost session. Without a tombstone the next primary, which adds a grace period, could revive it. */
  end(session: LiveSession, view: View, at: number, by = this.#address): void {
    const { record } = session;
    record.mark = { ...this.#next(record, view), by };
    markDeleted(record);
    record.kept.clear();
    touch(record, at);
    session.isAdopted = false;
    this.adopt(session, true);
  }

  #resultOf(record: WorkingRecord, mark: VersionStamp, commit: Commit, keptFrom: number) {
    const copy = workingRecord(snapshot(record));
    applyCommit(copy, mark, commit, keptFrom, this.#bounds);
    return snapshot(copy);
  }

  #next = ({ mark }: WorkingRecord, view: View): VersionStamp => ({
    version: mark.version + 1,
    view: numberOf(view),
    by: this.#address,
  });
}
