import { isHalfFull, isShortOfRoom, numberOf, type View } from '@limpet/core';
import { isRetiredLog } from '../files/log-set.ts';
import type { Ownership } from '../rules/ownership.ts';
import {
  backOffShare,
  blockingSyncMs,
  compactBacklogShare,
  compactBytes,
  compactSliceBytes,
  compactTurnMs,
  endedLogsMax,
  idleAfterMs,
  manySessions,
  readBacklogShare,
  readBytes,
  readTurnMs,
  refusalBytes,
  reportAgainMs,
  tidyEveryMs,
  turnBusyMs,
  turnMs,
  turnSoonMs,
  urgentBacklogShare,
  urgentBytes,
  urgentTurnMs,
} from './background-limits.ts';
import type { EndAll } from './end-all.ts';
import type { LogEngineOptions } from './engine-options.ts';
import type { Eviction } from './eviction.ts';
import type { HandedOverSessions, NoteExchange } from './handovers.ts';
import type { Housekeeping } from './housekeeping.ts';
import type { LogWaiters } from './log-waiters.ts';
import type { PrimarySessions } from './primary-sessions.ts';
import type { SessionUpkeep } from './session-upkeep.ts';
import type { SessionUses } from './session-uses.ts';

export interface BackgroundParts {
  readonly ownership: Ownership;
  readonly sessions: PrimarySessions;
  readonly uses: SessionUses;
  readonly upkeep: SessionUpkeep;
  readonly handedOver: HandedOverSessions;
  readonly housekeeping: Housekeeping;
  readonly notes: NoteExchange;
  readonly waiters: LogWaiters;
  readonly endAll: EndAll;
  readonly eviction: Eviction;
}

/** The work of a worker between requests: it follows the other logs, wakes the requests that wait for them, and maintains its own. */
export class Background {
  readonly #options: LogEngineOptions;
  readonly #parts: BackgroundParts;
  readonly #stopTurns: () => void;
  #timer: NodeJS.Timeout | null = null;
  #isStopped = false;
  #timerAtMs = 0;
  /** When this worker last began to wait for another. */
  #waitingSinceMs = 0;
  #maintainedAtMs = 0;
  #tidiedAtMs = 0;
  #fullPassAtMs = 0;
  #isShort = false;
  #reclaimedAtMs = Number.NEGATIVE_INFINITY;
  #reportedAtMs = 0;
  #reported: View | null = null;
  #takenOver: View | null = null;
  #logBytes = 0;
  /** When the event loop will have been free for as long as syncs have blocked it. */
  #restedAtMs = 0;
  /** The end of the last turn if it has left logs unread, else null. */
  #behindAtMs: number | null = null;
  /** Bytes of work by which compaction is behind the writes. */
  #compactBacklog = 0;
  /** False from when this worker is behind until a full pass reaches the end. It may have missed tombstones, and count ended sessions. */
  isIndexCurrent = false;
  /** The error of the last turn, or null. */
  why: string | null = null;

  constructor(options: LogEngineOptions, parts: BackgroundParts) {
    this.#options = options;
    this.#parts = parts;
    this.#stopTurns = options.pace.every(turnMs, () => this.#turn('regular'));
    this.soon();
  }

  /** Reads the logs at once after a view change, so that a dead worker's users need not wait for a timer. */
  entered(): void {
    this.#waitingSinceMs = this.#options.now();
    this.#options.log.maintenance.restartReclamation();
    this.#turn('view');
  }

  /** Reads the logs at once. False if that has not reached their ends. */
  catchUp(): boolean {
    this.#turn('view');
    return this.isIndexCurrent && this.why === null;
  }

  /** Compacts for a commit that would otherwise be refused, so only the amount is limited, and it waits for the disk. */
  compactNow(hasRoom: () => boolean): void {
    const { upkeep, handedOver } = this.#parts;
    const [{ log }, source] = [this.#options, upkeep.rewriteSource];
    try {
      if (!handedOver.isFresh)
        this.#urgently(
          (bytes) => !hasRoom() && (log.maintenance.compact(bytes, source) || this.#freeNow()),
          Number.POSITIVE_INFINITY,
          refusalBytes,
        );
      if (!hasRoom()) this.#freeNow();
    } catch (error) {
      this.#fail(error);
    }
    this.#turnWithin(turnSoonMs);
  }

  #freeNow(): boolean {
    const { log, now } = this.#options;
    const fromMs = now();
    if (this.#restedAtMs - fromMs > blockingSyncMs) return false;
    const isFreed = log.freeNow();
    this.#restedAtMs = Math.max(this.#restedAtMs, fromMs) + 2 * (now() - fromMs);
    return isFreed;
  }

  /** An error of the file system is reported and tried again; a broken invariant ends the process. */
  #fail(error: unknown): void {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    this.why = error.message;
  }

  /** Repeats `step` within the limits for a log that is short of room. True when there is more to do. */
  #urgently(step: (bytes: number) => boolean, ms = urgentTurnMs, bytesMax = urgentBytes): boolean {
    const { now } = this.#options;
    const untilMs = now() + ms;
    for (let bytes = 0; bytes < bytesMax && now() < untilMs; bytes += compactSliceBytes)
      if (!step(compactSliceBytes)) return false;
    return true;
  }

  /** Schedules an early turn for a caller that has started to wait for another worker's log. */
  soon(): void {
    this.#options.pace.markActive();
    this.#waitingSinceMs = this.#options.now();
    this.#turnWithin(turnSoonMs);
  }

  /** Writes back the files that another program has deleted. */
  restore(): void {
    this.#options.log.maintenance.restore((name) => this.#hasEnded(name));
  }

  #hasEnded(name: string): boolean {
    return isRetiredLog(name) || this.#parts.ownership.hasEnded(name);
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopTurns();
    this.#cancelExtraTurn();
  }

  #cancelExtraTurn(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  #turnWithin(ms: number): void {
    const atMs = this.#options.now() + ms;
    if (this.#isStopped || ms >= turnMs || (this.#timer !== null && this.#timerAtMs <= atMs)) return;
    this.#cancelExtraTurn();
    this.#timerAtMs = atMs;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.#turn('extra');
    }, ms).unref();
  }

  #isReclaiming(nowMs: number): boolean {
    return nowMs - this.#reclaimedAtMs < turnMs;
  }

  get #isAwaited(): boolean {
    const { waiters, handedOver, notes, endAll, ownership } = this.#parts;
    if (notes.hasHandover((id) => ownership.may(id) !== 'no')) return true;
    return waiters.size > 0 || handedOver.isWaiting || notes.isBusy || endAll.isWaiting;
  }

  #turn(kind: 'regular' | 'view' | 'extra'): void {
    const { log, now } = this.#options;
    const { ownership, handedOver, waiters } = this.#parts;
    const startMs = now();
    // The timers of a regular and an extra turn may be due together. Only the first maintains, or requests would wait for both.
    const isRested = startMs - this.#maintainedAtMs >= turnSoonMs;
    const maintains = kind === 'regular' ? isRested : kind === 'extra' && waiters.size === 0;
    if (maintains) this.#cancelExtraTurn();
    let [isBehind, isBusy] = [false, false];
    try {
      const isAtEnd = this.#readLogs(startMs, kind === 'extra', kind === 'view' || waiters.size > 0);
      isBehind = !isAtEnd && log.readFailure === null;
      isBusy = maintains && this.#maintain(isAtEnd);
      this.why = null;
    } catch (error) {
      this.#fail(error);
    }
    handedOver.endLate();
    waiters.retry();
    const endMs = now();
    const backOffMs = Math.floor(backOffShare * (endMs - this.#waitingSinceMs));
    this.#behindAtMs = isBehind ? endMs : null;
    if (maintains) this.#maintainedAtMs = endMs;
    if (isBehind) this.#turnWithin(turnSoonMs);
    if (this.#isAwaited) this.#turnWithin(Math.max(turnSoonMs, backOffMs));
    if (isBusy)
      this.#turnWithin(this.#isShort || this.#compactBacklog > 0 || log.size >= manySessions ? turnSoonMs : turnBusyMs);
    if (ownership.isMember && !ownership.isClear) this.#turnWithin(Math.max(turnBusyMs, backOffMs));
    // These waits rely on the regular turns, of this worker and of the others.
    const isSweeping = ownership.isMember && this.#parts.housekeeping.isSweeping;
    const isMoving = !ownership.isClear || handedOver.isFresh || isSweeping;
    if (this.#isAwaited || isMoving || log.maintenance.isRestoring) this.#options.pace.markActive();
  }

  /** True when all logs have been read to their ends. */
  #readLogs(startMs: number, isExtra: boolean, isUrgent: boolean): boolean {
    const { log, now } = this.#options;
    const { ownership, notes, sessions, handedOver, endAll } = this.#parts;
    // A quiet cluster may take this turn because a file has been deleted.
    const isTidyDue = startMs - this.#tidiedAtMs >= tidyEveryMs || (this.#options.pace.isQuiet && !isExtra);
    // A quick pass may miss a new segment, and with it the copies that make an old one unneeded.
    const isFullDue =
      isTidyDue || this.#isReclaiming(startMs) || (this.#isShort && startMs - this.#fullPassAtMs >= turnMs / 2);
    const isQuick = !isFullDue && ownership.isClear && ownership.isSharedView && (isExtra || !this.#isAwaited);
    notes.flush();
    const fromMs = now();
    const [bytes, ms, share] = this.#isShort
      ? [urgentBytes, urgentTurnMs, urgentBacklogShare]
      : [readBytes, readTurnMs, readBacklogShare];
    const untilMs = fromMs + Math.max(ms, share * (fromMs - (this.#behindAtMs ?? fromMs)));
    const { isAtEnd, received, states } = log.readOthers(bytes, isQuick, () => isUrgent || now() < untilMs);
    if (!isAtEnd || !isQuick) this.isIndexCurrent = isAtEnd;
    for (const one of received) notes.receive(one);
    // The request of a forwarded change usually ends right after it.
    if (received.some(({ note }) => note.kind === 'forward' && ownership.may(note.id) !== 'no'))
      this.#waitingSinceMs = now();
    if (!isQuick) {
      this.#fullPassAtMs = startMs;
      log.maintenance.dropFreed((name) => ownership.hasMember(name));
      ownership.read(states, isAtEnd);
    }
    // Forwarded changes are committed before any waiting request gets their session.
    notes.settle(sessions, handedOver);
    notes.sweepHandovers((name) => isAtEnd && !isQuick && ownership.hasEnded(name), now());
    for (const one of received) endAll.receive(one);
    if (isTidyDue && isAtEnd) this.#tidy();
    if (isTidyDue) log.maintenance.runPeriodicWork((name) => this.#hasEnded(name));
    else if (!isExtra && log.maintenance.isRestoring) this.restore();
    return isAtEnd;
  }

  /** True when there is a backlog. */
  #maintain(isAtEnd: boolean): boolean {
    const { ownership, sessions, uses, housekeeping, eviction } = this.#parts;
    const { view } = ownership;
    if (view === null || !ownership.isMember) return false;
    const isSweeping = [
      sessions.shrinkCache(),
      uses.tick(),
      this.#options.log.maintenance.forgetVoid(compactBytes),
    ].includes(true);
    if (this.#isShort) this.#options.log.room.measure();
    this.#isShort = isShortOfRoom(this.#options.log.room.usage);
    // An index that is behind the logs may lack the last use of a session.
    const isReclaiming = isAtEnd && ownership.isClear && this.#reclaim(view);
    const isKeeping = (isAtEnd && housekeeping.step(view, ownership.isClear)) || isReclaiming;
    const isTakingOver = housekeeping.counts.toTakeOver > 0;
    if (isAtEnd) eviction.evictForOthers((name) => ownership.hasMember(name), !this.isIndexCurrent, isTakingOver);
    this.#report(view);
    // Compaction drops notes, which the new primary may not have read yet.
    if (this.#parts.handedOver.isFresh) return isSweeping || isKeeping;
    return this.#compact() || isSweeping || isKeeping;
  }

  /**
   * Frees the logs of dead workers. Housekeeping takes over their sessions in its own order and after a delay, which is too slow when room is
   * short or workers die one after another. True when there is more to do.
   */
  #reclaim(view: View): boolean {
    const { log, now } = this.#options;
    const hasEnded = (name: string) => this.#hasEnded(name);
    const ended = log.others.filter(hasEnded).length;
    if (ended === 0) return false;
    if (!this.#isShort && !isHalfFull(log.room.usage) && ended <= Math.max(endedLogsMax, view.ring.length))
      return log.maintenance.reclaim(hasEnded);
    const takeOver = (key: Uint8Array): boolean => {
      const isTakenOver = this.#parts.housekeeping.takeOver(view, key);
      if (isTakenOver) this.#reclaimedAtMs = now();
      return isTakenOver;
    };
    const hasMore = this.#urgently((bytes) => log.maintenance.reclaim(hasEnded, bytes, takeOver));
    // The segment is free once the other workers have copied their part, which they do now.
    if (this.#isReclaiming(now())) this.#turnWithin(turnBusyMs);
    return hasMore;
  }

  /** True when there is more to compact. */
  #compact(): boolean {
    const { log, now } = this.#options;
    const [source, untilMs] = [this.#parts.upkeep.rewriteSource, now() + compactTurnMs];
    // Sending a note counts as use. Compaction drops notes, and the other workers may take a second to find the segment with one.
    const isIdle = now() - Math.max(log.own.changedAt, this.#parts.uses.usedAtMs, this.#waitingSinceMs) > idleAfterMs;
    const compact = (bytes: number) => log.maintenance.compact(bytes, source, isIdle);
    // Compaction has to keep up with the requests, however much they write between two turns.
    const backlog = this.#compactBacklog + 2 * Math.max(0, log.sizes.log - this.#logBytes);
    const owed = compactBacklogShare * backlog;
    let hasMore = compact(owed + compactSliceBytes);
    let bytes = compactSliceBytes;
    for (; hasMore && bytes < compactBytes && now() < untilMs; bytes += compactSliceBytes)
      hasMore = compact(compactSliceBytes);
    if (hasMore && this.#isShort) hasMore = this.#urgently(compact);
    this.#compactBacklog = hasMore ? Math.max(0, backlog - owed - bytes) : 0;
    this.#logBytes = log.sizes.log;
    return hasMore;
  }

  #report(view: View): void {
    const { log, now, done } = this.#options;
    const { housekeeping } = this.#parts;
    if (housekeeping.takenOver === view && this.#takenOver !== view) {
      this.#takenOver = view;
      log.publish({ takenOver: numberOf(view) });
    }
    if (housekeeping.done !== view || (this.#reported === view && now() - this.#reportedAtMs < reportAgainMs)) return;
    this.#reported = view;
    this.#reportedAtMs = now();
    done(view);
  }

  #tidy(): void {
    const { log, now } = this.#options;
    const { ownership } = this.#parts;
    this.#tidiedAtMs = now();
    const hasEnded = (name: string) => this.#hasEnded(name);
    log.maintenance.closeEndedLogs(hasEnded, (name) => ownership.hasMember(name));
    ownership.keepOnly(log.others);
    if (this.#takenOver !== ownership.view || !ownership.haveOthersTakenOver) return;
    for (const name of log.others.filter(hasEnded)) log.maintenance.deleteLog(name);
  }
}
