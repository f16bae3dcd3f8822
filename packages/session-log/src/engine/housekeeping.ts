import {
  assign,
  catchUpMs,
  differsOnlyInPins,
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
import { type IndexEntry, surplusOf } from '../files/index-rows.ts';
import type { SessionLog } from '../files/session-log.ts';
import { decideExpiry, type Expiry, keptUntil } from '../rules/expiry.ts';
import { lookupsPerTurn, lookupsPerTurnMin, sweepTurnMs } from './background-limits.ts';
import type { SessionUpkeep } from './session-upkeep.ts';

export interface HousekeepingOptions extends Lifetimes {
  readonly self: NodeId;
  readonly rank: Rank;
  readonly log: SessionLog;
  readonly upkeep: SessionUpkeep;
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
  primary: number;
  /** This worker's sessions and tombstones that are still in another log. */
  toTakeOver: number;
  /** Sessions in this worker's log that have another primary. */
  departed: number;
}

/** The part of a round that the check of one entry needs. */
type EntryCounts = Pick<SweepCounts, 'view' | 'takesOver' | 'primary' | 'toTakeOver' | 'departed'>;

/** The cost of copying a session, in index lookups: `lookupsPerWrite`, plus one for each `bytesPerLookup` bytes. */
const [lookupsPerWrite, bytesPerLookup] = [5, 256];
/** The pause between two rounds while sessions move, in milliseconds. */
const restMs = 200;
/** An entry that waits for another worker is looked at again after this time, in milliseconds. */
const recheckMs = 10_000;
/** From this share of the limit on, a session is rewritten even for a small surplus. Below it, that would double the writes of most sites. */
const savingShare = 0.5;
/** What could free room is looked at when the log passes such a limit, but not more often than this: it may stay at the limit. */
const hurryEveryMs = 30_000;
/** The longest delay of a takeover after a view change. A crashed node is usually back by then, and takes over its sessions itself. */
const takeOverAfterMsMax = 1_000;
/**
 * For `yieldMsMax` after a view change, an index of at least `yieldFrom` entries is swept only while requests wait less than `yieldWaitMs`,
 * and neither between the groups of a deploy nor within `catchUpMs` of a death. Requests take the sessions that they need by themselves.
 */
export const [yieldMsMax, yieldFrom, yieldWaitMs] = [6_000, 1_000, 2];

/** The prefix of an id that determines its primary. */
export const placementOfKey = (key: Uint8Array): SessionId => Buffer.from(key).toString('base64url', 0, 6) as SessionId;

/**
 * Ends and forgets expired sessions, counts the others, and copies this worker's sessions into its own log (takeover), so that the logs of
 * dead workers can be deleted. After a view change it sweeps the whole index in rounds, until no session is left to move. Otherwise it looks
 * only at the entries that are due.
 */
export class Housekeeping {
  readonly #options: HousekeepingOptions;
  #round: SweepCounts | null = null;
  #last: SweepCounts | null = null;
  /** The next table of the index. A new round continues here, so that frequent views do not keep expiry from the later tables. */
  #table = 0;
  readonly #keys: Uint8Array[] = [];
  #restUntilMs = 0;
  /** How many of the reasons to free room held at the last turn. */
  #pressure = 0;
  #hurriedAtMs = Number.NEGATIVE_INFINITY;
  #view: View | null = null;
  #yieldUntilMs = 0;
  #catchUpUntilMs = 0;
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

  /** Whether the present view needs a further round. */
  get isSweeping(): boolean {
    const last = this.#last;
    if (last === null || last.view !== this.#view) return this.#view !== null;
    return !last.isComplete || last.toTakeOver + last.departed > 0;
  }

  /** While sessions move, `primary` comes from the last round. */
  get counts(): Readonly<Record<'primary' | 'buddy' | 'toTakeOver', number>> {
    const last = this.#last;
    const isMoving = last !== null && last.toTakeOver + last.departed > 0;
    const primary = isMoving ? last.primary : this.#options.log.own.sessions;
    return { primary, buddy: this.#options.log.agenda.buddies, toTakeOver: Math.min(primary, this.#toTakeOver) };
  }

  /** Does one slice; true when the next should follow soon. `isClear`: this worker knows all its sessions. */
  step(view: View, isClear: boolean): boolean {
    if (this.#mustWait(view)) return false;
    const round = this.#roundOf(view, isClear);
    // The first round of a view looks at every entry anyway.
    const hasDue = this.#last?.view === view && this.#checkDue(view);
    return (round !== null && this.#sweep(round)) || hasDue;
  }

  /** True when more entries may be due. */
  #checkDue(view: View): boolean {
    const { log, now } = this.#options;
    this.#hurryIfFuller();
    const untilMs = now() + sweepTurnMs;
    const keys = log.agenda.findDue(now(), lookupsPerTurn);
    const counts = { view, takesOver: !this.isSweeping, primary: 0, toTakeOver: 0, departed: 0 };
    let lookups = 0;
    for (const key of keys) {
      if (lookups >= lookupsPerTurn || (lookups >= lookupsPerTurnMin && now() >= untilMs)) return true;
      lookups += this.#check(counts, key);
    }
    return keys.length === lookupsPerTurn;
  }

  /** A fuller log frees room that it had no need of when the entries were scheduled. */
  #hurryIfFuller(): void {
    const { log, now } = this.#options;
    const pressure = Number(this.#isSaving) + Number(log.isCrowded);
    if (pressure > this.#pressure) {
      if (now() - this.#hurriedAtMs < hurryEveryMs) return;
      this.#hurriedAtMs = now();
      log.hurryFreeable();
    }
    this.#pressure = pressure;
  }

  get #isSaving(): boolean {
    const { liveBytes, limitBytes } = this.#options.log.room.usage;
    return liveBytes > savingShare * limitBytes;
  }

  #isWorthRewriting(entry: IndexEntry): boolean {
    const surplus = surplusOf(entry);
    return surplus === 2 || (surplus === 1 && this.#isSaving);
  }

  #sweep(round: SweepCounts): boolean {
    const { log, now } = this.#options;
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
    return (round.isAwaited && this.done !== round.view) || lookups < wanted;
  }

  /** Whether requests come first. They never do while room is short. */
  #mustWait(view: View): boolean {
    const { log, now, waitMs } = this.#options;
    const before = this.#view;
    if (before !== view && (before === null || !differsOnlyInPins(before, view)))
      this.#yieldUntilMs = now() + yieldMsMax;
    if (before !== view && before?.ring.some((node) => !(node in view.members)))
      this.#catchUpUntilMs = now() + catchUpMs;
    this.#view = view;
    // The next step of a slow start would outdate the count, and move again what has been copied.
    const isStep = view.slowStart !== undefined && view.leaving.length === 0;
    const mayYield = now() < this.#yieldUntilMs && log.size >= yieldFrom;
    const yields = mayYield && (now() < this.#catchUpUntilMs || isMidShift(view) || (waitMs?.() ?? 0) >= yieldWaitMs);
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
    const { now } = this.#options;
    const isCurrent = (round: SweepCounts | null) => round?.view === view && round.isComplete === isClear;
    if (isCurrent(this.#round)) return this.#round;
    const isCounted = isCurrent(this.#last);
    if (isCounted && (now() < this.#restUntilMs || !this.isSweeping)) return null;
    this.#keys.length = 0;
    const counts = { wraps: 0, primary: 0, toTakeOver: 0, departed: 0 };
    const isAwaited = isClear && (this.done === null || !differsOnlyInPins(this.done, view));
    this.#round = {
      view,
      isAwaited,
      isComplete: isClear,
      takesOver: isClear && isCounted,
      firstTable: this.#table,
      ...counts,
    };
    return this.#round;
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
    return false;
  }

  /** Does what the entry needs now, and schedules the next look at it. Returns the cost in index lookups. */
  #check(round: EntryCounts, key: Uint8Array): number {
    const { log, self, rank, now } = this.#options;
    const entry = log.findByKey(key);
    if (entry === null) return 1;
    const { primary, buddies } = assign(rank, round.view, placementOfKey(key));
    if (primary === self) return this.#checkOwn(round, key, entry);
    const [nowMs, until] = [now(), keptUntil(entry, this.#options)];
    if (nowMs <= until) {
      if (!entry.isDeleted && log.isOwn(entry)) round.departed += 1;
      log.agenda.schedule(key, until, !entry.isDeleted && buddies.includes(self) ? 'buddy' : 'other');
    } else if (this.#expiryOf(entry, nowMs - endedMarginMs) === 'forget') log.forget(key);
    else
      log.agenda.schedule(key, nowMs <= until + endedMarginMs ? until + endedMarginMs : nowMs + recheckMs, 'expired');
    return 1;
  }

  #checkOwn(round: EntryCounts, key: Uint8Array, found: IndexEntry): number {
    const { log, upkeep } = this.#options;
    const expiry = this.#ownExpiryOf(found);
    const isToTakeOver = round.takesOver && !log.isOwn(found) && this.#hasRoomFor(found);
    const isToRest = expiry === 'keep' && log.isOwn(found) && this.#isAtRest(found) && this.#isWorthRewriting(found);
    const isDue = expiry !== 'keep' || isToTakeOver || isToRest;
    if (isToRest) log.maintenance.rewrite(key, upkeep.rewriteSource, 'change');
    else if (isDue) upkeep.maintain(key, expiry, 'background');
    if (isToTakeOver) this.#toTakeOver = Math.max(0, this.#toTakeOver - 1);
    const entry = isDue ? log.findByKey(key) : found;
    if (entry?.isDeleted === false) round.primary += 1;
    if (entry !== null && !log.isOwn(entry)) round.toTakeOver += 1;
    if (entry !== null) log.agenda.schedule(key, this.#ownDueOf(entry), 'other');
    return isDue ? lookupsPerWrite + found.chain / bytesPerLookup : 1;
  }

  /** When a session of this worker next needs something. What could not be done now is tried again in the next second. */
  #ownDueOf(entry: IndexEntry): number {
    const { log, now } = this.#options;
    const [nowMs, restsAt] = [now(), this.#restsAt(entry)];
    let dueAt = keptUntil(entry, this.#options);
    // While there are rounds, they take it over.
    if (!log.isOwn(entry)) dueAt = this.isSweeping ? dueAt : nowMs;
    else if (this.#isWorthRewriting(entry)) dueAt = Math.min(dueAt, restsAt);
    if (entry.isDeleted && log.isCrowded) dueAt = Math.min(dueAt, restsAt >= nowMs ? restsAt : nowMs + recheckMs);
    return Math.max(dueAt, nowMs);
  }

  /** For a session in a segment that is to be freed. Returns false if it is this worker's, and cannot be copied now. */
  takeOver(view: View, key: Uint8Array): boolean {
    const { log, self, rank, upkeep, now } = this.#options;
    const found = log.findByKey(key);
    if (found === null) return true;
    if (assign(rank, view, placementOfKey(key)).primary !== self) {
      if (this.#expiryOf(found, now() - endedMarginMs) === 'forget') log.forget(key);
      return true;
    }
    upkeep.maintain(key, this.#ownExpiryOf(found), 'reserve');
    const entry = log.findByKey(key);
    return entry === null || log.isOwn(entry);
  }

  #hasRoomFor(entry: IndexEntry): boolean {
    const { log, hasEnded } = this.#options;
    return log.room.has('background', entry.size) && !(isHalfFull(log.room.usage) && hasEnded(log.logOf(entry).name));
  }

  /** No retry and no Idempotency-Key can ask for one of its responses any more. */
  #isAtRest(entry: IndexEntry): boolean {
    return this.#options.now() > this.#restsAt(entry);
  }

  #restsAt({ askedUntil }: IndexEntry): number {
    return askedUntil + logKeptMs(this.#options);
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
