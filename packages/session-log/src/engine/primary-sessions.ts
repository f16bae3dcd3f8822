import {
  applyCommit,
  applyRetention,
  type Commit,
  copyRequestLog,
  decideCommit,
  dropResponse,
  emptyRecord,
  idleTimeoutAttribute,
  inheritResponses,
  isEvictable,
  isShortOfRoom,
  LimpetError,
  logKeptFrom,
  logKeptMs,
  markEnded,
  markReplaced,
  type NodeId,
  noMark,
  numberOf,
  type Rank,
  type RequestId,
  type RequestLogBounds,
  type Retention,
  responseKeptMs,
  type SessionId,
  type SessionLimits,
  snapshot,
  TransientMap,
  touch,
  touchEveryMs,
  touchGraceMs,
  type VersionStamp,
  type View,
  type ViewNumber,
  type WorkingRecord,
  type WritePriority,
  workingRecord,
} from '@limpet/core';
import { safe, unwritable, type Verdict } from '@limpet/session';
import { type Pace, quietTurnMs } from '@limpet/system';
import { estimateSize, type RecordInput } from '../files/entries.ts';
import type { IndexEntry } from '../files/index-rows.ts';
import type { RewriteSource } from '../files/log-maintenance.ts';
import { isRetiredLog } from '../files/log-set.ts';
import { evictionClassOf } from '../files/record-head.ts';
import type { SessionLog } from '../files/session-log.ts';
import type { Expiry } from '../rules/expiry.ts';
import type { Ownership } from '../rules/ownership.ts';
import { maySignOut } from '../rules/sign-out.ts';
import { cachedPerTurn } from './background-limits.ts';
import { type CommitSizes, measureCommit } from './commit-sizes.ts';
import { CacheQuota, endRequest, type LiveSession, LiveSessions } from './live-sessions.ts';

export interface LogEngineOptions {
  readonly node: NodeId;
  readonly incarnation: number;
  /** This member's log, named after its address. */
  readonly log: SessionLog;
  readonly rank: Rank;
  readonly generateId: (sibling: SessionId | null) => SessionId;
  readonly parse: (text: string) => SessionId | null;
  /** Longest wait that Limpet may add to one request, in milliseconds. */
  readonly deadlineMs: number;
  readonly idleMs: number;
  readonly absoluteMs: number;
  /** How long the response to a request with an Idempotency-Key is stored, at most until its session expires. */
  readonly keyLifeMs: number;
  /** Milliseconds since the epoch on a clock that never goes back. */
  readonly now: () => number;
  readonly limits?: SessionLimits;
  readonly bounds?: RequestLogBounds;
  /** Called repeatedly once this worker has taken over its sessions of the view. */
  readonly done: (view: View) => void;
  /** How long requests wait for this worker at present. Default: not at all. */
  readonly waitMs?: () => number;
  /** Gives the engine its turns. */
  readonly pace: Pick<Pace, 'every' | 'isQuiet' | 'markActive' | 'addWork'>;
}

/** What the engine does for its sessions. */
export interface PrimaryHooks {
  /** Whether the session has to wait for requests that run at its former primary. */
  readonly isHandedOver: (id: SessionId) => boolean;
  /** Called before a commit that appends about `bytes`, and makes the live sessions larger by `growth`. */
  readonly makeRoom: (priority: 'new' | 'change', bytes: number, growth: number) => void;
  /** A request needed a session from another worker's log. */
  readonly claimed: () => void;
  /** A live session was copied from this log. */
  readonly takenOver: (log: string) => void;
  /** A session has got this new id. */
  readonly renewed: (id: SessionId) => void;
}

/** What is known of a session that a commit creates. */
interface SessionOrigin {
  /** The size of a session that it replaces, and that has ended already. */
  readonly endedBytes?: number | undefined;
  /** As in `CommitInput`. */
  readonly isProvisional?: boolean | undefined;
}

/** Replaces the address in a tombstone's version stamp when the session was lost with its node. */
export const lostBy = 'lost';
/** A change may be this much larger than the whole session that it results in. */
const changeBytesMargin = 1_024;
/** An unused session is evicted from the cache after one to two of these intervals. */
const rotateEveryMs = 30_000;
/** The turns of a quiet cluster come too seldom to keep a session with a shorter idle limit alive while a request runs on it. */
const shortLifeMs = 4 * quietTurnMs;

/**
 * The sessions whose primary this worker is. Each worker appends only to its own log, so it copies a session from another worker's log before
 * it changes that session. An ended session leaves a record called its _tombstone_. All writes to the log are synchronous.
 */
export class PrimarySessions {
  readonly live = new LiveSessions();
  /** New sessions before their first commit, which other requests cannot open. */
  readonly unborn = new TransientMap<SessionId, LiveSession>();
  readonly #options: LogEngineOptions & PrimaryHooks;
  readonly #ownership: Ownership;
  readonly #quota = new CacheQuota();
  #usesLoggedAtMs = 0;
  #rotatedAtMs = 0;
  /** The cached sessions whose uses the current batch has yet to log. */
  #unchecked: LiveSession[] = [];
  /** The first view with this member. Changes forwarded in earlier views were meant for another. */
  firstView: ViewNumber | null = null;
  #enteredAtMs = 0;
  /** The last use of any session. */
  usedAtMs = 0;
  /** Sessions with a short idle limit on which requests may run. */
  readonly #shortLived = new Set<LiveSession>();

  constructor(options: LogEngineOptions & PrimaryHooks, ownership: Ownership) {
    this.#options = options;
    this.#ownership = ownership;
  }

  /** A method, because V8 calls a private getter through its runtime. */
  #view(): View {
    const { view } = this.#ownership;
    if (view === null) throw new Error('broken invariant: a worker with sessions has a view');
    return view;
  }

  // ——— Finding and caching sessions ———

  /** Applies a view. Returns the sessions that it moves away while requests run on them. */
  enter(view: View): readonly LiveSession[] {
    this.firstView ??= numberOf(view);
    this.#enteredAtMs = this.#options.now();
    const lost = [...this.live, ...this.unborn.values()].filter((session) => {
      if (session.running.length === 0) return false;
      session.seen = view;
      return this.#ownership.may(session.record.id) === 'no';
    });
    for (const { record } of lost) {
      this.live.delete(record.id);
      this.unborn.delete(record.id);
    }
    return lost;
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
    const session = this.#load(id);
    if (session === null) return 'missing';
    if (!session.isInOwnLog) claimed();
    return session === known ? session : this.#add(session, this.#renewQuota().admitsLoaded());
  }

  /** Finds the session of a request's record. Returns null if it has moved away or was reloaded. */
  of(record: WorkingRecord): LiveSession | null {
    const session = this.live.peek(record.id) ?? this.unborn.get(record.id);
    return session?.record === record ? session : null;
  }

  /** The session if it is in memory, and is the version that the index has. */
  cached(id: SessionId): WorkingRecord | null {
    const record = this.live.peek(id)?.record;
    const entry = record === undefined ? null : this.#options.log.find(id);
    if (record === undefined || entry?.version !== record.mark.version || entry.isDeleted !== record.deleted)
      return null;
    touch(record, entry.touchedAt);
    return record;
  }

  /** The newest version, from the cache or from the logs. The caller has checked that this worker may serve it. */
  #load(id: SessionId): LiveSession | null {
    const { log, now } = this.#options;
    const known = this.live.peek(id);
    if (known?.seen === this.#ownership.view) return known;
    const entry = log.find(id);
    const record = this.cached(id) ?? log.load(id);
    // Otherwise it was not cached, or another primary has changed it since.
    const isUnchanged = known?.record === record;
    if (!isUnchanged) this.live.delete(id);
    if (entry === null || record === null) return null;
    const isInOwnLog = log.isOwn(entry);
    // The requests stay, however old: one that ran for a long time at a former primary may be retried now.
    if (!isUnchanged)
      applyRetention(record, { ...this.#retentionOf(isInOwnLog ? null : log.logOf(entry).changedAt), requestsFrom: 0 });
    const session = isUnchanged ? known : this.#liveOf(record, isInOwnLog);
    session.seen = this.#ownership.view;
    session.isInOwnLog = isInOwnLog;
    if (!isInOwnLog || (!isUnchanged && entry.formerLifeSeconds > 0)) session.graceMs = touchGraceMs(this.#options);
    if (!record.deleted && this.#endsWithItsNode(entry)) this.#end(session, now(), lostBy);
    return session;
  }

  /** Without a buddy (`--store memory`), a session is not taken over from a worker that has died. */
  #endsWithItsNode(entry: IndexEntry): boolean {
    const { name } = this.#options.log.logOf(entry);
    return this.#view().copies < 2 && !isRetiredLog(name) && this.#ownership.hasEnded(name);
  }

  #liveOf(record: WorkingRecord, isInOwnLog: boolean): LiveSession {
    const { view: seen } = this.#ownership;
    return {
      record,
      running: [],
      seen,
      isInOwnLog,
      taken: null,
      loggedUseAt: record.touchedAt,
      graceMs: 0,
      isTransient: false,
      hasReturned: false,
    };
  }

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
      this.logUses([session]);
      this.live.delete(id);
    }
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
    return this.#liveOf(emptyRecord(id), true);
  }

  /** `old` is the session that this one replaces. The record changes only after the log has taken the commit. */
  append(session: LiveSession, old: LiveSession | null, asked: Commit, origin: SessionOrigin = {}): Verdict {
    const verdict = this.#tryAppend(session, old, asked, asked.destroy, origin);
    if (verdict.kind !== 'unwritable') return verdict;
    if (!maySignOut(asked, session.record.attributes, old?.record.attributes ?? null)) return verdict;
    // The reserve is small, so the response is not stored for a retry.
    return this.#tryAppend(session, old, { ...asked, response: null }, true, origin);
  }

  /** `isEnd`: the commit may use the room that is kept for sign-outs. */
  #tryAppend(
    session: LiveSession,
    old: LiveSession | null,
    asked: Commit,
    isEnd: boolean,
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
    const ended = commit.create === null ? null : log.find(id);
    const mark = this.#nextStamp(ended === null ? record : { mark: { ...noMark, version: ended.version } });
    const keptFrom = logKeptFrom(record, running, commit.at, logKeptMs(this.#options));

    const sizes = measureCommit(record, replaced, commit, asked.kept.length, endedBytes);
    const { bytes, size, growth, isNew } = sizes;
    // A log-out does not copy its session first: that could use up the reserve of a full log.
    if (!isEnd && !this.#prepareRoom(session, sizes)) return unwritable;

    const apply = (to: WorkingRecord) => applyCommit(to, mark, commit, keptFrom, bounds);
    const replace = (to: WorkingRecord) => markReplaced(to, this.#nextStamp(to), commit, keptFrom, bounds);
    const entries: RecordInput[] = [
      session.isInOwnLog && ended === null
        ? { kind: 'change', id, change: { mark, commit, keptFrom }, bytes, size, isProvisional: isNew && isProvisional }
        : wholeAfter(record, apply),
    ];
    // One append, so that a crash leaves exactly one of the two ids valid.
    if (replaced !== null) entries.push(wholeAfter(replaced, replace));
    const priority = this.#priorityOf(isEnd, isNew);

    // The write itself. From here on the change survives the death of this worker.
    if (!log.write(entries, priority, growth)) return unwritable;

    apply(record);
    if (replaced !== null) replace(replaced);
    this.#onAppended(session, commit, sizes);
    if (old !== null) this.#options.renewed(id);
    return safe;
  }

  /** Makes room for a commit, and copies its session into this worker's log. Returns false if that is full. */
  #prepareRoom(session: LiveSession, { size, growth, responseBytes, isNew }: CommitSizes): boolean {
    const copyBytes = session.isInOwnLog ? 0 : estimateSize(session.record);
    const { makeRoom } = this.#options;
    makeRoom(isNew ? 'new' : 'change', size + changeBytesMargin + responseBytes + copyBytes, growth);
    return this.#copyToOwnLog(session);
  }

  #priorityOf(isEnd: boolean, isNew: boolean): WritePriority {
    if (isEnd) return 'end';
    // The sessions that could make room may be in use, or not in this log yet. Later commits make up for it.
    return isNew && !this.#options.log.hasEvictable ? 'new' : 'change';
  }

  /** Brings the cache up to date with a commit that the log has taken. */
  #onAppended(session: LiveSession, commit: Commit, { bytesBefore, keptBytes }: CommitSizes): void {
    const { record } = session;
    session.isInOwnLog = true;
    session.loggedUseAt = record.touchedAt;
    // Without its lifetime, the session's next return may matter.
    if (commit.change.set.has(idleTimeoutAttribute)) session.hasReturned = false;
    this.#options.log.shorten(record);
    if (commit.create !== null && this.unborn.delete(record.id)) this.#add(session, this.#renewQuota().admitsCreated());
    else this.live.grown(record.bytes - bytesBefore + keptBytes);
  }

  #nextStamp({ mark }: Pick<WorkingRecord, 'mark'>, by = this.#ownership.address): VersionStamp {
    return { version: mark.version + 1, view: numberOf(this.#view()), by };
  }

  /** Copies the session into this worker's log, unless it is there. Returns false if the log is full. */
  #copyToOwnLog(session: LiveSession, priority: WritePriority = 'change'): boolean {
    if (session.isInOwnLog) return true;
    const { record } = session;
    const { log, takenOver } = this.#options;
    const entry = log.find(record.id);
    const from = entry === null || log.isOwn(entry) ? null : log.logOf(entry).name;
    if (!log.write([{ kind: 'whole', record: snapshot(record) }], priority)) return false;
    session.isInOwnLog = true;
    session.loggedUseAt = record.touchedAt;
    if (from !== null && !record.deleted) takenOver(from);
    return true;
  }

  // ——— Uses and expiry ———

  /**
   * Records a use. It is logged with the next batch, or at once if the logged use is older than the grace period, so that the next
   * primary's grace period covers any use lost in a crash.
   */
  use(session: LiveSession): void {
    const { record } = session;
    if (record.deleted || record.mark.version === 0) return;
    const lifeMs = record.lifeMs ?? this.#options.idleMs;
    if (lifeMs < shortLifeMs) {
      this.#shortLived.add(session);
      this.#options.pace.markActive();
    }
    touch(record, this.#options.now());
    this.usedAtMs = record.touchedAt;
    session.graceMs = 0;
    const unloggedMs = record.touchedAt - session.loggedUseAt;
    // By now other workers may have dropped the session from their indexes, and only a whole record restores it.
    if (unloggedMs > lifeMs) session.isInOwnLog = false;
    this.#copyToOwnLog(session);
    if (unloggedMs > touchGraceMs(this.#options)) this.logUses([session]);
  }

  /** Writes the last uses that the log does not have. */
  logUses(sessions: Iterable<LiveSession>): void {
    const { log } = this.#options;
    const used = [...sessions].filter(({ record, loggedUseAt }) => !record.deleted && record.touchedAt > loggedUseAt);
    if (used.length === 0) return;
    const uses = used.map(({ record }) => [record.id, record.touchedAt] as const);
    if (log.write([{ kind: 'touches', sessions: uses }])) {
      for (const session of used) session.loggedUseAt = session.record.touchedAt;
    } else for (const [id, at] of uses) log.touch(id, at);
  }

  /** A request has presented the session's id. This keeps the order of eviction current. */
  returned(session: LiveSession): void {
    const { id, touchedAt, attributes } = session.record;
    if (!session.hasReturned) this.#logFirstReturn(session);
    if (isEvictable(attributes.get(idleTimeoutAttribute))) this.#options.log.touch(id, touchedAt);
  }

  /** It is written at once, and also to a full log: after a crash the user would pass for a crawler. */
  #logFirstReturn(session: LiveSession): void {
    const { log } = this.#options;
    const { id, touchedAt } = session.record;
    const entry = log.find(id);
    if (entry === null) return;
    session.hasReturned = true;
    if (entry.hasReturned || evictionClassOf(entry) === null) return;
    log.touch(id, touchedAt);
    // A reader ignores the use of a session that it does not know yet, so the use must not be in another log than the session.
    if (session.isInOwnLog) log.write([{ kind: 'touches', sessions: [[id, touchedAt]] }], 'reserve');
    else this.#copyToOwnLog(session, 'reserve');
  }

  /** Ends a session that is past a limit. */
  endIfOver(session: LiveSession): void {
    const { record, running, graceMs } = session;
    if (record.deleted) return;
    const { now, idleMs } = this.#options;
    const at = now();
    const isIdle = running.length === 0 && at - record.touchedAt > (record.lifeMs ?? idleMs) + graceMs;
    if (isIdle || at > record.expiresAt) this.#end(session, at);
  }

  /** Ends an expired or lost session. Without a tombstone the next primary, which adds a grace period, could revive it. */
  #end(session: LiveSession, at: number, by?: string): void {
    markEnded(session.record, this.#nextStamp(session.record, by), at);
    session.isInOwnLog = false;
    this.#copyToOwnLog(session, 'reserve');
  }

  // ——— Background work ———

  /** In every turn: shrinks the cache and logs uses when that is due, a slice at a time. True when the next slice should follow soon. */
  tick(): boolean {
    const now = this.#options.now();
    for (const session of this.#shortLived) if (session.running.length === 0) this.#shortLived.delete(session);
    if (this.#shortLived.size > 0) this.#options.pace.markActive();
    this.#renewQuota(now);
    const isShrinking = this.#shrinkCache(now);
    return this.#logBatch(now) || isShrinking;
  }

  #shrinkCache(now: number): boolean {
    if (!this.live.isFull && now - this.#rotatedAtMs < rotateEveryMs) return false;
    const dropped = this.live.rotate(cachedPerTurn);
    this.logUses(dropped);
    if (dropped.length === cachedPerTurn) return true;
    this.#rotatedAtMs = now;
    return false;
  }

  #logBatch(now: number): boolean {
    if (this.#unchecked.length === 0) {
      if (now - this.#usesLoggedAtMs < touchEveryMs(this.#options)) return false;
      this.#usesLoggedAtMs = now;
      this.#unchecked = [...this.live];
    }
    // Some may have been evicted, or have moved away, since the batch began.
    const slice = this.#unchecked.splice(-cachedPerTurn).filter((one) => this.live.peek(one.record.id) === one);
    // A request that runs for longer than the idle limit uses its session all the time.
    for (const session of slice) {
      const { touchedAt, lifeMs } = session.record;
      if (session.running.length > 0 && now - touchedAt > (lifeMs ?? this.#options.idleMs) / 2) this.use(session);
    }
    this.logUses(slice);
    return this.#unchecked.length > 0;
  }

  /** Forgets or ends a session that the index shows as expired, or else takes it over. It is not cached by this. */
  maintain(key: Uint8Array, expiry: Expiry, priority: WritePriority): void {
    const { log } = this.#options;
    const id = log.idOf(key);
    if (id === null || this.#ownership.may(id) !== 'yes') return;
    const isInUse = this.#isInUse(id);
    if (expiry === 'forget' && !isInUse) {
      this.live.delete(id);
      log.forget(key);
      return;
    }
    const session = this.#load(id);
    if (session === null) return;
    if (!isInUse) this.endIfOver(session);
    this.#copyToOwnLog(session, priority);
  }

  /** Ends a session to make room, unless a request uses it or it is another worker's. */
  evict(key: Uint8Array, entry: IndexEntry): boolean {
    const { log, now } = this.#options;
    const id = log.idOf(key);
    if (id === null || this.#ownership.may(id) !== 'yes' || this.#isInUse(id)) return false;
    const record = this.#load(id)?.record;
    if (!record) return false;
    // A retry of the request that has created it comes without its id. Any other must still find its entry, or it would run again.
    const requestsFrom = entry.hasReturned ? now() - logKeptMs(this.#options) : Number.POSITIVE_INFINITY;
    applyRetention(record, { requestsFrom, responsesFrom: now(), nowMs: now() });
    const isFinal = record.log.size === 0 && !log.hasOlderElsewhere(entry);
    // On a copy, because the session stays if its tombstone cannot be written.
    const tombstone = workingRecord(record);
    markEnded(tombstone, this.#nextStamp(record), now());
    if (!log.write([{ kind: 'whole', record: snapshot(tombstone), isFinal }], 'reserve')) return false;
    this.live.delete(id);
    return true;
  }

  #isInUse(id: SessionId): boolean {
    return this.#options.isHandedOver(id) || (this.live.peek(id)?.running.length ?? 0) > 0;
  }

  /** Gives compaction the cached records, and the rule for which requests and responses a rewritten record keeps. */
  get rewriteSource(): RewriteSource {
    const { log, now } = this.#options;
    const retention = this.#retentionOf(null);
    const cached = (id: SessionId): WorkingRecord | null => {
      const record = this.cached(id);
      if (record === null) return null;
      const requestsFrom = logKeptFrom(record, this.live.peek(id)?.running ?? [], now(), logKeptMs(this.#options));
      applyRetention(record, { ...retention, requestsFrom });
      return record;
    };
    if (!isShortOfRoom(log.room.usage)) return { cached, trim: (record) => applyRetention(record, retention) };
    const responsesFrom = now() - responseKeptMs(this.#options);
    const trim = (record: WorkingRecord): void => {
      applyRetention(record, { ...retention, responsesFrom });
      // A session stays cached while a response of this worker is undelivered. Only a former primary's may still be asked for.
      for (const { request, at } of record.log.values()) if (at > this.#enteredAtMs) dropResponse(record, request);
    };
    return { cached, trim };
  }

  /**
   * The log does not say which responses were delivered. A worker that has died or hung can have owed only its last ones, and their retries
   * come within the deadline after the view. `changedAt`: the last change in the session's log; null if that is this worker's.
   */
  #retentionOf(changedAt: number | null): Retention {
    const { now, deadlineMs } = this.#options;
    const nowMs = now();
    const requestsFrom = nowMs - logKeptMs(this.#options);
    if (nowMs - this.#enteredAtMs >= deadlineMs) return { requestsFrom, responsesFrom: nowMs - deadlineMs, nowMs };
    return { requestsFrom, responsesFrom: changedAt === null ? 0 : changedAt - responseKeptMs(this.#options), nowMs };
  }
}

/** A transient session leaves with its last request, unless the cache has something of it that this worker's log lacks. */
const mayLeaveCache = ({ isTransient, isInOwnLog, taken, record }: LiveSession): boolean =>
  isTransient && isInOwnLog && taken === null && record.responseBytes === 0;

/** The whole record as it will be after `change`, which is applied to a copy. */
function wholeAfter(record: WorkingRecord, change: (copy: WorkingRecord) => void): RecordInput {
  const copy = workingRecord(record);
  change(copy);
  return { kind: 'whole', record: snapshot(copy) };
}
