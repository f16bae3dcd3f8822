import {
  assign,
  differsOnlyInOverrides,
  endedMarginMs,
  isCrowded,
  isHalfFull,
  isMidShift,
  type Lifetimes,
  logKeptMs,
  type NodeId,
  type Rank,
  type SessionId,
  type View,
} from '@limpet/core';
import { restingBytesMax } from '../files/record-head.ts';
import type { IndexEntry } from '../files/session-index.ts';
import type { SessionLog } from '../files/session-log.ts';
import { decideExpiry, type Expiry } from '../rules/expiry.ts';
import { lookupsPerTurn, lookupsPerTurnMin, sweepTurnMs } from './background-limits.ts';
import type { PrimarySessions } from './primary-sessions.ts';

export interface HousekeepingOptions extends Lifetimes {
  readonly self: NodeId;
  readonly rank: Rank;
  readonly log: SessionLog;
  readonly sessions: PrimarySessions;
  readonly now: () => number;
  /** Whether the writer of this log has ended. */
  readonly hasEnded: (log: string) => boolean;
  /** How long requests wait for this worker at present. */
  readonly waitMs?: (() => number) | undefined;
}

/** What one round through the index has found. */
interface SweepCounts {
  readonly view: View;
  /** The round began when this worker knew all its sessions, so it misses none. */
  readonly isComplete: boolean;
  readonly takesOver: boolean;
  /** The supervisor waits for it. */
  readonly isAwaited: boolean;
  /** The table of the index at which it began, and how often it has passed the last table since. */
  readonly firstTable: number;
  wraps: number;
  readonly sinceMs: number;
  /** The size of the index, and the number of this worker's sessions, when it began. */
  readonly size: number;
  readonly sessions: number;
  /** It has ended, copied or rewritten a session. */
  hasWorked: boolean;
  primary: number;
  buddy: number;
  /** This worker's sessions and tombstones that are still in another log. */
  toTakeOver: number;
  /** Sessions in this worker's log that have another primary. */
  departed: number;
}

/** The cost of copying a session, in index lookups: `lookupsPerWrite`, plus one for each `bytesPerLookup` bytes. */
const [lookupsPerWrite, bytesPerLookup] = [5, 256];
/** The pause after a round that has nothing to follow up, in milliseconds. */
const restMs = 200;
/**
 * The pause after a round that has had nothing to do, as a multiple of its duration and within these bounds. It ends when the index has grown
 * or shrunk by `restShare`, so that the counts stay current.
 */
const [quietFactor, quietMsMin, quietMsMax, restShare] = [4, 3_000, 30_000, 1 / 100];
/** The longest delay of a takeover after a view change. A crashed node is usually back by then, and takes over its sessions itself. */
const takeOverAfterMsMax = 1_000;
/**
 * For `yieldMsMax` after a view change, an index of at least `yieldFrom` entries is swept only while requests wait less than `yieldWaitMs`,
 * and not between the groups of a deploy. Requests take the sessions that they need by themselves.
 */
export const [yieldMsMax, yieldFrom, yieldWaitMs] = [6_000, 1_000, 2];

/** The prefix of an id that determines its primary. */
export const placementOfKey = (key: Uint8Array): SessionId => Buffer.from(key).toString('base64url', 0, 6) as SessionId;

/**
 * Sweeps the index in rounds: ends and forgets expired sessions, counts the others, and copies this worker's sessions into its own log
 * (takeover), so that the logs of dead workers can be deleted.
 */
export class Housekeeping {
  readonly #options: HousekeepingOptions;
  #round: SweepCounts | null = null;
  #last: SweepCounts | null = null;
  /** The next table of the index. A new round continues here, so that frequent views do not keep expiry from the later tables. */
  #table = 0;
  readonly #keys: Uint8Array[] = [];
  #restUntilMs = 0;
  #quietUntilMs = 0;
  #view: View | null = null;
  #yieldUntilMs = 0;
  /** The rest of `lookupsPerTurn` after a turn that ran out of time. */
  #lookupsLeft = 0;
  #toTakeOver = 0;
  /** The newest view in which all sessions of this worker were in its log. */
  takenOver: View | null = null;
  /** Like `takenOver`, but also set if a whole round has found no room for the remaining sessions. */
  done: View | null = null;

  constructor(options: HousekeepingOptions) {
    this.#options = options;
  }

  /** `buddy` comes from the last round, and so does `primary` while sessions move. */
  get counts(): Readonly<Record<'primary' | 'buddy' | 'toTakeOver', number>> {
    const last = this.#last;
    const isMoving = last !== null && last.toTakeOver + last.departed > 0;
    const primary = isMoving ? last.primary : this.#options.log.own.sessions;
    return { primary, buddy: last?.buddy ?? 0, toTakeOver: Math.min(primary, this.#toTakeOver) };
  }

  /** Does one slice; true when the next should follow soon. `isClear`: this worker knows all its sessions. */
  step(view: View, isClear: boolean): boolean {
    const round = this.#mustWait(view) ? null : this.#roundOf(view, isClear);
    const { log, now } = this.#options;
    if (round === null) return false;
    const [size, sessions, untilMs] = [log.size, log.own.sessions, now() + sweepTurnMs];
    const wanted = this.#lookupsLeft > 0 ? this.#lookupsLeft : lookupsPerTurn;
    this.#lookupsLeft = 0;
    let lookups = 0;
    while (lookups < wanted && (lookups < lookupsPerTurnMin || now() < untilMs)) {
      const key = this.#keys.at(-1);
      if (key !== undefined) {
        lookups += this.#check(round, key);
        // Popped last, so that a session whose read throws does not count as taken over.
        this.#keys.pop();
      } else if (!this.#queueTable(round)) return this.#finish(round);
    }
    const expired = Math.max(size - log.size, sessions - log.own.sessions);
    if (expired > lookups / 10) return true;
    this.#lookupsLeft = wanted - lookups;
    return (round.isAwaited && this.done !== view) || lookups < wanted;
  }

  /** Whether requests come first. They never do while room is short. */
  #mustWait(view: View): boolean {
    const { log, now, waitMs } = this.#options;
    const before = this.#view;
    if (before !== view && (before === null || !differsOnlyInOverrides(before, view)))
      this.#yieldUntilMs = now() + yieldMsMax;
    this.#view = view;
    // The next step of a slow start would outdate the count, and move again what has been copied.
    const isStep = view.slowStart !== undefined && view.leaving.length === 0;
    const mayYield = now() < this.#yieldUntilMs && log.size >= yieldFrom;
    const yields = mayYield && (isMidShift(view) || (waitMs?.() ?? 0) >= yieldWaitMs);
    return (isStep || yields) && !isCrowded(log.room.usage);
  }

  /** Queues the keys of the next table. Returns false when the round has seen all tables. */
  #queueTable(round: SweepCounts): boolean {
    if (round.wraps > (this.#table < round.firstTable ? 1 : 0)) return false;
    this.#table = this.#options.log.visit(this.#table, (key) => this.#keys.push(key));
    if (this.#table === 0) round.wraps += 1;
    return true;
  }

  #roundOf(view: View, isClear: boolean): SweepCounts | null {
    const { log, now } = this.#options;
    const isCurrent = (round: SweepCounts | null) => round?.view === view && round.isComplete === isClear;
    if (isCurrent(this.#round)) return this.#round;
    const isCounted = isCurrent(this.#last);
    if (isCounted && (now() < this.#restUntilMs || this.#isQuiet())) return null;
    this.#keys.length = 0;
    const counts = { wraps: 0, primary: 0, buddy: 0, toTakeOver: 0, departed: 0 };
    const isAwaited = isClear && (this.done === null || !differsOnlyInOverrides(this.done, view));
    this.#round = {
      view,
      isAwaited,
      isComplete: isClear,
      takesOver: isClear && isCounted,
      firstTable: this.#table,
      sinceMs: now(),
      size: log.size,
      sessions: log.own.sessions,
      hasWorked: false,
      ...counts,
    };
    return this.#round;
  }

  #isQuiet(): boolean {
    const { log, now } = this.#options;
    const { size = 0, sessions = 0 } = this.#last ?? {};
    const changed = Math.abs(log.size - size) + Math.abs(log.own.sessions - sessions);
    return now() < this.#quietUntilMs && changed <= restShare * size && !isCrowded(log.room.usage);
  }

  #finish(round: SweepCounts): false {
    const { view, isComplete, takesOver, toTakeOver } = round;
    const hasMoved = toTakeOver < (this.#last?.toTakeOver ?? 0);
    this.#round = null;
    this.#last = round;
    this.#toTakeOver = toTakeOver;
    if (isComplete && toTakeOver === 0) this.takenOver = view;
    // Without a buddy, the sessions that did not fit would end with the member that leaves: its drain has to wait for room.
    const mayLeaveRest = view.copies > 1 || view.leaving.length === 0;
    if (this.takenOver === view || (takesOver && mayLeaveRest && !hasMoved)) this.done = view;
    const pauseMs =
      isComplete && !takesOver && this.done !== view ? Math.min(takeOverAfterMsMax, toTakeOver / 2) : restMs;
    this.#restUntilMs = this.#options.now() + pauseMs;
    const nowMs = this.#options.now();
    const quietMs = Math.min(Math.max(quietFactor * (nowMs - round.sinceMs), quietMsMin), quietMsMax);
    const isQuiet = takesOver && !round.hasWorked && toTakeOver + round.departed === 0;
    this.#quietUntilMs = isQuiet ? nowMs + quietMs : 0;
    return false;
  }

  /** Returns the cost in index lookups. */
  #check(round: SweepCounts, key: Uint8Array): number {
    const { log, self, rank, now } = this.#options;
    const entry = log.findByKey(key);
    if (entry === null) return 1;
    const { primary, buddies } = assign(rank, round.view, placementOfKey(key));
    if (primary === self) return this.#checkOwn(round, key, entry);
    if (this.#expiryOf(entry, now() - endedMarginMs) === 'forget') log.forget(key);
    else if (!entry.isDeleted && this.#expiryOf(entry, now()) === 'keep') {
      if (buddies.includes(self)) round.buddy += 1;
      if (log.isOwn(entry)) round.departed += 1;
    }
    return 1;
  }

  #checkOwn(round: SweepCounts, key: Uint8Array, found: IndexEntry): number {
    const { log, sessions } = this.#options;
    const expiry = this.#ownExpiryOf(found);
    const isToTakeOver = round.takesOver && !log.isOwn(found) && this.#hasRoomFor(found);
    const isToRest =
      expiry === 'keep' &&
      log.isOwn(found) &&
      this.#isAtRest(found) &&
      found.askedUntil > 0 &&
      found.size > found.bytes + restingBytesMax;
    const isDue = expiry !== 'keep' || isToTakeOver || isToRest;
    round.hasWorked ||= isDue;
    if (isToRest) log.maintenance.rewrite(key, sessions.rewriteSource, 'change');
    else if (isDue) sessions.maintain(key, expiry, 'background');
    if (isToTakeOver) this.#toTakeOver = Math.max(0, this.#toTakeOver - 1);
    const entry = isDue ? log.findByKey(key) : found;
    if (entry?.isDeleted === false) round.primary += 1;
    if (entry !== null && !log.isOwn(entry)) round.toTakeOver += 1;
    return isDue ? lookupsPerWrite + found.chain / bytesPerLookup : 1;
  }

  /** For a session in a segment that is to be freed. Returns false if it is this worker's, and cannot be copied now. */
  takeOver(view: View, key: Uint8Array): boolean {
    const { log, self, rank, sessions, now } = this.#options;
    const found = log.findByKey(key);
    if (found === null) return true;
    if (assign(rank, view, placementOfKey(key)).primary !== self) {
      if (this.#expiryOf(found, now() - endedMarginMs) === 'forget') log.forget(key);
      return true;
    }
    sessions.maintain(key, this.#ownExpiryOf(found), 'reserve');
    const entry = log.findByKey(key);
    return entry === null || log.isOwn(entry);
  }

  #hasRoomFor(entry: IndexEntry): boolean {
    const { log, hasEnded } = this.#options;
    return log.room.has('background', entry.size) && !(isHalfFull(log.room.usage) && hasEnded(log.logOf(entry).name));
  }

  /** No retry and no Idempotency-Key can ask for one of its responses any more. */
  #isAtRest({ askedUntil }: IndexEntry): boolean {
    return this.#options.now() > askedUntil + logKeptMs(this.#options);
  }

  /** For a session whose primary this worker is. */
  #ownExpiryOf(entry: IndexEntry): Expiry {
    const { log, now } = this.#options;
    const expiry = this.#expiryOf(entry, now());
    // In another log it is forgotten only when all workers do so. Otherwise the others would wait for a copy before they free its segment.
    if (!log.isOwn(entry))
      return expiry === 'forget' && this.#expiryOf(entry, now() - endedMarginMs) !== 'forget' ? 'end' : expiry;
    return entry.isDeleted && this.#isAtRest(entry) && log.isCrowded && !log.hasOlderElsewhere(entry)
      ? 'forget'
      : expiry;
  }

  #expiryOf(entry: IndexEntry, nowMs: number): Expiry {
    return decideExpiry(entry, this.#options, nowMs);
  }
}
