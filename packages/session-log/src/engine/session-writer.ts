import {
  markEnded,
  numberOf,
  snapshot,
  type VersionStamp,
  type View,
  type WorkingRecord,
  type WritePriority,
} from '@limpet/core';
import type { IndexEntry } from '../files/index-rows.ts';
import { isRetiredLog } from '../files/log-set.ts';
import type { Ownership } from '../rules/ownership.ts';
import type { LogEngineOptions, PrimaryHooks } from './engine-options.ts';
import type { LiveSession } from './live-sessions.ts';

/** Replaces the address in a tombstone's version stamp when the session was lost with its node. */
export const lostBy = 'lost';

/** Writes what the log needs of a session besides its commits: the whole record, its last use, and its tombstone when it expires or is lost. */
export class SessionWriter {
  readonly #options: LogEngineOptions & PrimaryHooks;
  readonly #ownership: Ownership;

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

  nextStamp({ mark }: Pick<WorkingRecord, 'mark'>, by = this.#ownership.address): VersionStamp {
    return { version: mark.version + 1, view: numberOf(this.#view()), by };
  }

  /** Gives this worker's log a record on which changes can build. Returns false if the log is full: the next call then tries again. */
  writeWholeIfNeeded(session: LiveSession, priority: WritePriority = 'change'): boolean {
    if (!session.needsWholeWrite) return true;
    const { record } = session;
    const { log, takenOver } = this.#options;
    const entry = log.find(record.id);
    const from = entry === null || log.isOwn(entry) ? null : log.logOf(entry).name;
    if (!log.write([{ kind: 'whole', record: snapshot(record) }], priority)) return false;
    session.needsWholeWrite = false;
    session.loggedUseAt = record.touchedAt;
    if (from !== null && !record.deleted) takenOver(from);
    return true;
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

  /** Ends a session that is past a limit. */
  endIfOver(session: LiveSession): void {
    const { record, running, graceMs } = session;
    if (record.deleted) return;
    const { now, idleMs } = this.#options;
    const at = now();
    const isIdle = running.length === 0 && at - record.touchedAt > (record.lifeMs ?? idleMs) + graceMs;
    if (isIdle || at > record.expiresAt) this.#end(session, at);
  }

  /** Without a buddy (`--store memory`), a session is not taken over from a worker that has died. `entry` says whose log has it. */
  endIfLost(session: LiveSession, entry: IndexEntry): void {
    if (session.record.deleted) return;
    const { log, now } = this.#options;
    const { name } = log.logOf(entry);
    if (this.#view().copies < 2 && !isRetiredLog(name) && this.#ownership.hasEnded(name))
      this.#end(session, now(), lostBy);
  }

  /** Ends an expired or lost session. Without a tombstone the next primary, which adds a grace period, could revive it. */
  #end(session: LiveSession, at: number, by?: string): void {
    markEnded(session.record, this.nextStamp(session.record, by), at);
    session.needsWholeWrite = true;
    this.writeWholeIfNeeded(session, 'reserve');
  }
}
