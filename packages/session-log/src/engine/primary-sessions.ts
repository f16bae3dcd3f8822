import {
  applyRetention,
  type Commit,
  copyRequestLog,
  emptyRecord,
  idleTimeoutAttribute,
  LimpetError,
  numberOf,
  type RequestId,
  type SessionId,
  TransientMap,
  touch,
  touchGraceMs,
  type View,
  type ViewNumber,
  type WorkingRecord,
} from '@limpet/core';
import type { Verdict } from '@limpet/session';
import type { IndexEntry } from '../files/index-rows.ts';
import type { Ownership } from '../rules/ownership.ts';
import { decideRetention } from '../rules/retention.ts';
import { cachedPerTurn } from './background-limits.ts';
import { CommitAppender, type SessionOrigin } from './commit-appender.ts';
import type { CommitSizes } from './commit-sizes.ts';
import type { LogEngineOptions, PrimaryHooks } from './engine-options.ts';
import { CacheQuota, endRequest, type LiveSession, LiveSessions } from './live-sessions.ts';
import type { SessionWriter } from './session-writer.ts';

/** An unused session is evicted from the cache after one to two of these intervals. */
const rotateEveryMs = 30_000;

/**
 * Finds the sessions whose primary this worker is, and commits their changes. Each worker appends only to its own log, so it copies a session
 * from another worker's log before it changes that session. An ended session leaves a record called its _tombstone_. All writes to the log
 * are synchronous. `LiveSession` explains each field of a cached session.
 *
 * `CommitAppender` writes commits, `SessionWriter` makes all other writes, `SessionUses` records uses, and `SessionUpkeep` expires and evicts sessions.
 */
export class PrimarySessions {
  readonly live = new LiveSessions();
  /** New sessions before their first commit, which other requests cannot open. */
  readonly unborn = new TransientMap<SessionId, LiveSession>();
  readonly #options: LogEngineOptions & PrimaryHooks;
  readonly #ownership: Ownership;
  readonly #writer: SessionWriter;
  readonly #appender: CommitAppender;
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
    this.#appender = new CommitAppender(options, writer, this.#onAppended.bind(this));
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
    // After `load`, this means that another worker's log has the session, or rarely that `endIfLost` could not write its tombstone.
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
  append(session: LiveSession, old: LiveSession | null, commit: Commit, origin: SessionOrigin = {}): Verdict {
    const verdict = this.#appender.append(session, old?.record ?? null, commit, origin);
    if (verdict.kind === 'safe' && old !== null) this.#options.renewed(session.record.id);
    return verdict;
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
