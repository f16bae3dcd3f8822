import {
  applyCommit,
  type Commit,
  decideCommit,
  inheritResponses,
  logKeptFrom,
  logKeptMs,
  markReplaced,
  noMark,
  snapshot,
  type WorkingRecord,
  type WritePriority,
  workingRecord,
} from '@limpet/core';
import { safe, unwritable, type Verdict } from '@limpet/session';
import { estimateSize, type RecordInput } from '../files/entries.ts';
import { maySignOut } from '../rules/sign-out.ts';
import { type CommitSizes, measureCommit } from './commit-sizes.ts';
import type { LogEngineOptions, PrimaryHooks } from './engine-options.ts';
import type { LiveSession } from './live-sessions.ts';
import type { SessionWriter } from './session-writer.ts';

/** What is known of a session that a commit creates. */
export interface SessionOrigin {
  /** The size of a session that it replaces, and that has ended already. */
  readonly endedBytes?: number | undefined;
  /** As in `CommitInput`. */
  readonly isProvisional?: boolean | undefined;
}

/** A change may be this much larger than the whole session that it results in. */
const changeBytesMargin = 1_024;

type OnAppended = (session: LiveSession, commit: Commit, sizes: CommitSizes) => void;

/**
 * Appends a commit to this worker's log, and only then applies it to the session in memory. A commit may give a session a new id. It then
 * creates `session`, and also ends `replaced`, the record under the old id.
 */
export class CommitAppender {
  readonly #options: LogEngineOptions & PrimaryHooks;
  readonly #writer: SessionWriter;
  readonly #onAppended: OnAppended;

  constructor(options: LogEngineOptions & PrimaryHooks, writer: SessionWriter, onAppended: OnAppended) {
    this.#options = options;
    this.#writer = writer;
    this.#onAppended = onAppended;
  }

  append(session: LiveSession, replaced: WorkingRecord | null, asked: Commit, origin: SessionOrigin): Verdict {
    const verdict = this.#tryAppend(session, replaced, asked, asked.destroy, origin);
    if (verdict.kind !== 'unwritable') return verdict;
    // The log has refused it. A change that may be a sign-out gets a second try, with the room that is kept for those.
    if (!maySignOut(asked, session.record.attributes, replaced?.attributes ?? null)) return verdict;
    // The reserve is small, so the response is not stored for a retry.
    return this.#tryAppend(session, replaced, { ...asked, response: null }, true, origin);
  }

  /** `usesReserve`: the commit is or may be a sign-out, and may use the room that is kept for those. */
  #tryAppend(
    session: LiveSession,
    replaced: WorkingRecord | null,
    asked: Commit,
    usesReserve: boolean,
    { endedBytes, isProvisional = false }: SessionOrigin,
  ): Verdict {
    const { log, bounds } = this.#options;
    const { record, running } = session;
    const { id } = record;

    // 1. Check and measure. Nothing changes yet.
    const verdict = decideCommit(record, replaced, asked);
    if (verdict.kind !== 'safe') return verdict;
    const commit = inheritResponses(asked, replaced);
    // Only the request's own keys count: the responses that it inherits were in the log already.
    const sizes = measureCommit(record, replaced, commit, asked.kept.length, endedBytes);
    const { bytes, size, growth, isNew } = sizes;
    // If this id has had a session before, versions go on after its tombstone, so that this one is the newest in every log and cache.
    const formerOfId = commit.create === null ? null : log.find(id);
    const mark = this.#writer.nextStamp(
      formerOfId === null ? record : { mark: { ...noMark, version: formerOfId.version } },
    );
    const keptFrom = logKeptFrom(record, running, commit.at, logKeptMs(this.#options));
    const apply = (to: WorkingRecord) => applyCommit(to, mark, commit, keptFrom, bounds);

    // 2. Prepare the log, and choose between writing the change alone and the whole session.
    const base = this.#prepareLog(session, sizes, usesReserve);
    if (base === 'log-is-full') return unwritable;
    const entries: RecordInput[] = [
      base === 'in-own-log' && formerOfId === null
        ? { kind: 'change', id, change: { mark, commit, keptFrom }, bytes, size, isProvisional: isNew && isProvisional }
        : wholeAfter(record, apply),
    ];
    // In the same append, so that a crash leaves exactly one of the two ids valid.
    const ending = replaced === null ? null : this.#planEnding(replaced, commit, keptFrom);
    if (ending !== null) entries.push(ending.entry);

    // 3. Write. From here on the change survives the death of this worker.
    const priority = this.#priorityOf(usesReserve, isNew);
    if (!log.write(entries, priority, growth)) return unwritable;

    // 4. Make the same changes in memory.
    apply(record);
    ending?.apply();
    this.#onAppended(session, commit, sizes);
    return safe;
  }

  /**
   * Makes room for a commit, and copies its session into this worker's log if need be. Returns whether that log now has what a change
   * builds on. The session keeps its version and size, and making room evicts no session that a request is using.
   */
  #prepareLog(
    session: LiveSession,
    sizes: CommitSizes,
    usesReserve: boolean,
  ): 'in-own-log' | 'elsewhere' | 'log-is-full' {
    // A sign-out does not copy its session first: that could use up the reserve of a full log.
    if (usesReserve) return session.needsWholeWrite ? 'elsewhere' : 'in-own-log';
    const { size, growth, responseBytes, isNew } = sizes;
    const copyBytes = session.needsWholeWrite ? estimateSize(session.record) : 0;
    const { makeRoom } = this.#options;
    makeRoom(isNew ? 'new' : 'change', size + changeBytesMargin + responseBytes + copyBytes, growth);
    return this.#writer.writeWholeIfNeeded(session) ? 'in-own-log' : 'log-is-full';
  }

  /** The tombstone of the session that a commit replaces, and the step that applies the same to its record once that is written. */
  #planEnding(replaced: WorkingRecord, commit: Commit, keptFrom: number): { entry: RecordInput; apply(): void } {
    const mark = this.#writer.nextStamp(replaced);
    const end = (to: WorkingRecord) => markReplaced(to, mark, commit, keptFrom, this.#options.bounds);
    return { entry: wholeAfter(replaced, end), apply: () => end(replaced) };
  }

  #priorityOf(usesReserve: boolean, isNew: boolean): WritePriority {
    if (usesReserve) return 'end';
    // The sessions that could make room may be in use, or not in this log yet. Later commits make up for it.
    return isNew && !this.#options.log.hasEvictable ? 'new' : 'change';
  }
}

/** The whole record as it will be after `change`, which is applied to a copy. */
function wholeAfter(record: WorkingRecord, change: (copy: WorkingRecord) => void): RecordInput {
  const copy = workingRecord(record);
  change(copy);
  return { kind: 'whole', record: snapshot(copy) };
}
