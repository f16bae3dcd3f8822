import {
  applyCommit,
  applyRetention,
  type Commit,
  copyRequestLog,
  decideCommit,
  emptyRecord,
  idleTimeoutAttribute,
  inheritResponses,
  LimpetError,
  logKeptFrom,
  logKeptMs,
  markReplaced,
  noMark,
  numberOf,
  type RequestId,
  type SessionId,
  snapshot,
  TransientMap,
  touch,
  touchGraceMs,
  type View,
  type ViewNumber,
  type WorkingRecord,
  type WritePriority,
  workingRecord,
} from '@limpet/core';
import { safe, unwritable, type Verdict } from '@limpet/session';
import { estimateSize, type RecordInput } from '../files/entries.ts';
import type { IndexEntry } from '../files/index-rows.ts';
import type { Ownership } from '../rules/ownership.ts';
import { decideRetention } from '../rules/retention.ts';
import { maySignOut } from '../rules/sign-out.ts';
import { cachedPerTurn } from './background-limits.ts';
import { type CommitSizes, measureCommit } from './commit-sizes.ts';
import type { LogEngineOptions, PrimaryHooks } from './engine-options.ts';
import { CacheQuota, endRequest, type LiveSession, LiveSessions } from './live-sessions.ts';
import type { SessionWriter } from './session-writer.ts';

/** What is known of a session that a commit creates. */
interface SessionOrigin {
  /** The size of a session that it replaces, and that has ended already. */
  readonly endedBytes?: number | undefined;
  /** As in `CommitInput`. */
  readonly isProvisional?: boolean | undefined;
}

/** A change may be this much larger than the whole session that it results in. */
const changeBytesMargin = 1_024;
/** An unused session is evicted from the cache after one to two of these intervals. */
const rotateEveryMs = 30_000;

/**
 * Finds the sessions whose primary this worker is, and commits their changes. Each worker appends only to its own log, so it copies a session
 * from another worker's log before it changes that session. An ended session leaves a record called its _tombstone_. All writes to the log
 * are synchronous. `LiveSession` explains each field of a cached session.
 *
 * `SessionWriter` makes the writes that are no commits, `SessionUses` records uses, and `SessionUpkeep` expires and evicts sessions.
 */
export class PrimarySessions {
  readonly live = new LiveSessions();
  /** New sessions before their first commit, which other requests cannot open. */
  readonly unborn = new TransientMap<SessionId, LiveSession>();
  readonly #options: LogEngineOptions & PrimaryHooks;
  readonly #ownership: Ownership;
  readonly #writer: SessionWriter;
  readonly #quota = new CacheQuota();
  #rotatedAtMs = 0;
  /** The first view with this member. Changes forwarded in earlier views were meant for another. */
  firstView: ViewNumber | null = null;
  /** When this worker entered its present view. */
  enteredAtMs = 0;

  constructor(options: LogEngineOptions & PrimaryHooks, ownership: Ownership, writer: SessionWriter) {
    this.#options = options;
    this.#ownership = ownership;
    this.#writer = writer;
  }

  // ——— Finding and caching sessions ———

  /** Applies a view. Returns the sessions that it moves away while requests run on them. */
  enter(view: View): readonly LiveSession[] {
    this.firstView ??= numberOf(view);
    this.enteredAtMs = this.#options.now();
    const movedAway = [...this.live, ...this.unborn.values()].filter((session) => {
      if (session.running.length === 0) return false;
      // Nobody else can have changed a session that stays here. One without a request is checked by its next `load`.
      session.seen = view;
      return this.#ownership.may(session.record.id) === 'no';
    });
    for (const { record } of movedAway) {
      this.live.delete(record.id);
      this.unborn.delete(record.id);
    }
    return movedAway;
  }

  /**
   * Returns the session or its tombstone. Throws LIMPET_MOVED if another worker is its primary. With `isForwarded` it does not wait for
   * the handover, of which the forwarded change is a part.
   */
  find(id: SessionId, isForwarded = false): LiveSession | 'missing' | 'wait' {
    const { isHandedOver, claimed } = this.#options;
    const known = this.live.get(id);
    const isHeldUp = !isForwarded && isHandedOver(id);
    if (known !== undefined && known.seen === this.#ownership.view && !isHeldUp) return known;
    const permission = this.#ownership.may(id);
    if (permission === 'no') throw new LimpetError('LIMPET_MOVED');
    if (permission === 'wait' || isHeldUp) return 'wait';
    const session = this.load(id);
    if (session === null) return 'missing';
    // Right after `load`, the only reason for a whole write is that another worker's log has the session.
    if (session.needsWholeWrite) claimed();
    return session === known ? session : this.#add(session, this.#renewQuota().admitsLoaded());
  }

  /** Finds the session of a request's record. Returns null if it has moved away or was reloaded. */
  of(record: WorkingRecord): LiveSession | null {
    const session = this.live.peek(record.id) ?? this.unborn.get(record.id);
    return session?.record === record ? session : null;
  }

  /** The session if it is in memory, and is the version that the index has. It gets the last use that the index knows of. */
  cached(id: SessionId): WorkingRecord | null {
    const record = this.live.peek(id)?.record;
    const entry = record === undefined ? null : this.#options.log.find(id);
    if (record === undefined || entry?.version !== record.mark.version || entry.isDeleted !== record.deleted)
      return null;
    touch(record, entry.touchedAt);
    return record;
  }

  /**
   * The newest version, from the cache or from the logs. It is not added to the cache. The caller has checked that this worker may serve it.
   * This can write: a session that was lost with its node gets its tombstone here.
   */
  load(id: SessionId): LiveSession | null {
    const known = this.live.peek(id);
    if (known?.seen === this.#ownership.view) return known;
    const entry = this.#options.log.find(id);
    if (entry === null) {
      this.live.delete(id);
      return null;
    }
    const isCurrent = known !== undefined && this.cached(id) !== null;
    const session = isCurrent ? this.#confirmCached(known, entry) : this.#readFromLog(id, entry);
    if (session !== null) this.#writer.endIfLost(session, entry);
    return session;
  }

  /** The cached record is still current in this view. Another primary may have copied it to its own log meanwhile. */
  #confirmCached(session: LiveSession, entry: IndexEntry): LiveSession {
    const isOwn = this.#options.log.isOwn(entry);
    session.seen = this.#ownership.view;
    session.needsWholeWrite = !isOwn;
    if (!isOwn) session.graceMs = touchGraceMs(this.#options);
    return session;
  }

  /** The session is not cached, or another primary has changed it since. Null if its record is damaged. */
  #readFromLog(id: SessionId, entry: IndexEntry): LiveSession | null {
    const { log, now } = this.#options;
    const record = log.load(id);
    this.live.delete(id);
    if (record === null) return null;
    const isOwn = log.isOwn(entry);
    const changedAt = isOwn ? null : log.logOf(entry).changedAt;
    const retention = decideRetention(this.#options, now(), this.enteredAtMs, changedAt);
    // The requests stay, however old: one that ran for a long time at a former primary may be retried now.
    applyRetention(record, { ...retention, requestsFrom: 0 });
    const session = this.#liveOf(record, !isOwn);
    const hasHadOtherPrimary = !isOwn || entry.formerLifeSeconds > 0;
    if (hasHadOtherPrimary) session.graceMs = touchGraceMs(this.#options);
    return session;
  }

  #liveOf(record: WorkingRecord, needsWholeWrite: boolean): LiveSession {
    const { view: seen } = this.#ownership;
    return {
      record,
      running: [],
      seen,
      needsWholeWrite,
      taken: null,
      loggedUseAt: record.touchedAt,
      graceMs: 0,
      isTransient: false,
      hasReturned: false,
    };
  }

  /** A session that the quota does not admit to the cache is kept only while requests run on it. */
  #add(session: LiveSession, isCached: boolean): LiveSession {
    session.isTransient = !isCached;
    return this.live.add(session);
  }

  /** Also runs before a session enters the cache, because the turns of a quiet cluster are far apart. */
  #renewQuota(now = this.#options.now()): CacheQuota {
    if (this.#quota.renew(now)) this.live.keepIdleTransients();
    return this.#quota;
  }

  /** Ends a request's use of a session. */
  close(id: SessionId, request: RequestId): void {
    const session = this.live.peek(id) ?? this.unborn.get(id);
    if (session === undefined || !endRequest(session, request)) return;
    if (session.record.mark.version === 0) this.unborn.delete(id);
    else if (mayLeaveCache(session)) {
      this.#writer.logUses([session]);
      this.live.delete(id);
    }
  }

  /** In every turn: drops unused sessions from the cache when that is due, a slice at a time. True when the next slice should follow soon. */
  shrinkCache(): boolean {
    const now = this.#options.now();
    this.#renewQuota(now);
    if (!this.live.isFull && now - this.#rotatedAtMs < rotateEveryMs) return false;
    const dropped = this.live.rotate(cachedPerTurn);
    this.#writer.logUses(dropped);
    if (dropped.length === cachedPerTurn) return true;
    this.#rotatedAtMs = now;
    return false;
  }

  // ——— Committing changes ———

  /** Takes the place of a tombstone that has just been opened, with its request log. Requests that run on that see the session as ended. */
  create(id: SessionId): LiveSession {
    const ended = this.live.peek(id)?.record;
    const session = this.blank(id);
    if (ended?.deleted) {
      copyRequestLog(ended, session.record);
      this.live.delete(id);
    }
    this.unborn.set(id, session);
    return session;
  }

  /** An empty session that no request can find yet. */
  blank(id: SessionId): LiveSession {
    return this.#liveOf(emptyRecord(id), false);
  }

  /** `old` is the session that this one replaces. The record changes only after the log has taken the commit. */
  append(session: LiveSession, old: LiveSession | null, asked: Commit, origin: SessionOrigin = {}): Verdict {
    const verdict = this.#tryAppend(session, old, asked, asked.destroy, origin);
    if (verdict.kind !== 'unwritable') return verdict;
    // The log has refused it. A change that may be a sign-out gets a second try, with the room that is kept for those.
    if (!maySignOut(asked, session.record.attributes, old?.record.attributes ?? null)) return verdict;
    // The reserve is small, so the response is not stored for a retry.
    return this.#tryAppend(session, old, { ...asked, response: null }, true, origin);
  }

  /**
   * Checks the commit, makes room, writes it, and only then applies it in memory. `usesReserve`: it is or may be a sign-out, and may use the
   * room that is kept for those.
   */
  #tryAppend(
    session: LiveSession,
    old: LiveSession | null,
    asked: Commit,
    usesReserve: boolean,
    { endedBytes, isProvisional = false }: SessionOrigin,
  ): Verdict {
    const { log, bounds } = this.#options;
    const { record, running } = session;
    const { id } = record;
    const replaced = old?.record ?? null;
    const verdict = decideCommit(record, replaced, asked);
    if (verdict.kind !== 'safe') return verdict;
    const commit = inheritResponses(asked, replaced);
    // Versions go on after a tombstone, so that this one is the newest in every log and cache.
    const tombstone = commit.create === null ? null : log.find(id);
    const mark = this.#writer.nextStamp(
      tombstone === null ? record : { mark: { ...noMark, version: tombstone.version } },
    );
    const keptFrom = logKeptFrom(record, running, commit.at, logKeptMs(this.#options));

    const sizes = measureCommit(record, replaced, commit, asked.kept.length, endedBytes);
    const { bytes, size, growth, isNew } = sizes;
    // A sign-out does not copy its session first: that could use up the reserve of a full log.
    if (!usesReserve && !this.#prepareLog(session, sizes)) return unwritable;

    // A change is enough if it has a record to build on. Only a sign-out may still lack one, or a session that follows a tombstone.
    const isChangeEnough = !session.needsWholeWrite && tombstone === null;
    const apply = (to: WorkingRecord) => applyCommit(to, mark, commit, keptFrom, bounds);
    const entries: RecordInput[] = [
      isChangeEnough
        ? { kind: 'change', id, change: { mark, commit, keptFrom }, bytes, size, isProvisional: isNew && isProvisional }
        : wholeAfter(record, apply),
    ];
    // In the same append, so that a crash leaves exactly one of the two ids valid.
    const ending = replaced === null ? null : this.#planEnding(replaced, commit, keptFrom);
    if (ending !== null) entries.push(ending.entry);
    const priority = this.#priorityOf(usesReserve, isNew);

    // The write itself. From here on the change survives the death of this worker.
    if (!log.write(entries, priority, growth)) return unwritable;

    apply(record);
    ending?.apply();
    this.#onAppended(session, commit, sizes);
    if (old !== null) this.#options.renewed(id);
    return safe;
  }

  /** The tombstone of the session that a commit replaces, and the step that applies the same to its record once that is written. */
  #planEnding(replaced: WorkingRecord, commit: Commit, keptFrom: number): { entry: RecordInput; apply(): void } {
    const mark = this.#writer.nextStamp(replaced);
    const end = (to: WorkingRecord) => markReplaced(to, mark, commit, keptFrom, this.#options.bounds);
    return { entry: wholeAfter(replaced, end), apply: () => end(replaced) };
  }

  /**
   * Makes room for a commit, and gives this worker's log a record of the session, which clears `needsWholeWrite`. Returns false if the log is
   * full. The session keeps its version and size, and making room evicts no session that a request is using.
   */
  #prepareLog(session: LiveSession, { size, growth, responseBytes, isNew }: CommitSizes): boolean {
    const copyBytes = session.needsWholeWrite ? estimateSize(session.record) : 0;
    const { makeRoom } = this.#options;
    makeRoom(isNew ? 'new' : 'change', size + changeBytesMargin + responseBytes + copyBytes, growth);
    return this.#writer.writeWholeIfNeeded(session);
  }

  #priorityOf(usesReserve: boolean, isNew: boolean): WritePriority {
    if (usesReserve) return 'end';
    // The sessions that could make room may be in use, or not in this log yet. Later commits make up for it.
    return isNew && !this.#options.log.hasEvictable ? 'new' : 'change';
  }

  /** Brings the cache up to date with a commit that the log has taken. */
  #onAppended(session: LiveSession, commit: Commit, { bytesBefore, keptBytes }: CommitSizes): void {
    const { record } = session;
    session.needsWholeWrite = false;
    session.loggedUseAt = record.touchedAt;
    // Without its lifetime, the session's next return may matter.
    if (commit.change.set.has(idleTimeoutAttribute)) session.hasReturned = false;
    this.#options.log.shorten(record);
    const isBorn = commit.create !== null && this.unborn.delete(record.id);
    if (isBorn) this.#add(session, this.#renewQuota().admitsCreated());
    else this.live.grown(record.bytes - bytesBefore + keptBytes);
  }
}

/** A transient session leaves with its last request, unless the cache has something of it that this worker's log lacks. */
const mayLeaveCache = ({ isTransient, needsWholeWrite, taken, record }: LiveSession): boolean =>
  isTransient && !needsWholeWrite && taken === null && record.responseBytes === 0;

/** The whole record as it will be after `change`, which is applied to a copy. */
function wholeAfter(record: WorkingRecord, change: (copy: WorkingRecord) => void): RecordInput {
  const copy = workingRecord(record);
  change(copy);
  return { kind: 'whole', record: snapshot(copy) };
}
