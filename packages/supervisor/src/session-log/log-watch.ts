import { attempt, isCrowded, type LogStats, type LogUsage, liveShares } from '@limpet/core';
import { bytesOfLogs } from '@limpet/session-log';
import type { WorkerStats } from '../base/control-server.ts';

/** An error that comes back within so many milliseconds is not reported again: a nearly full log fails and recovers often. */
const quietMs = 10 * 60_000;

const evictionWarning =
  'sessions are being evicted to make room: first those that a GET created and that were never used again, then those without a lifetime; --node-sessions, --node-session-bytes and --session-log-bytes set the limits';

/** The session logs of all nodes. */
export interface SessionLogStatus {
  readonly folder: string;
  /** Size of all files, those of dead workers too. */
  readonly bytes: number;
  /** The budget, or less if the file system has no room for it; 0 until a worker has reported. */
  readonly limitBytes: number;
  /** Sessions that were ended to make room, since this supervisor began. */
  readonly evicted: number;
  /** Size of the records that are still needed. */
  readonly liveBytes: number;
  /** Torn or damaged records that were skipped: the highest count of a worker, because each reads every log. */
  readonly damaged: number;
  /** Changes refused since this supervisor began, because the log could not be written. */
  readonly refused: number;
  /** Current problems, with the place and the remedy. */
  readonly problems: readonly string[];
}

/** Adds up what the workers report about their logs, and warns once of each problem. */
export class LogWatch {
  readonly #folder: string;
  readonly #warn: (message: string) => void;
  #refused = 0;
  #evicted = 0;
  #damaged = 0;
  /** The last report of any worker. It stays while all are down. */
  #usage: LogUsage = { bytes: 0, liveBytes: 0, limitBytes: 0 };
  #crowdedAtMs = Number.NEGATIVE_INFINITY;
  #evictedAtMs = Number.NEGATIVE_INFINITY;
  #failedAtMs = Number.NEGATIVE_INFINITY;

  constructor(folder: string, warn: (message: string) => void) {
    this.#folder = folder;
    this.#warn = warn;
  }

  /** `before`: the previous report of the same worker. */
  record(stats: LogStats, before: LogStats | undefined, nowMs: number): void {
    const { refused, whyRefused, damaged, error, usage, evicted } = stats;
    this.#usage = usage;
    if (isCrowded(this.#usage)) {
      if (nowMs - this.#crowdedAtMs >= quietMs) this.#warn(this.#describeCrowding());
      this.#crowdedAtMs = nowMs;
    }
    if (evicted > (before?.evicted ?? 0)) {
      this.#evicted += evicted - (before?.evicted ?? 0);
      if (nowMs - this.#evictedAtMs >= quietMs) this.#warn(evictionWarning);
      this.#evictedAtMs = nowMs;
    }
    const newlyRefused = refused - (before?.refused ?? 0);
    this.#refused += newlyRefused;
    if (error !== null || newlyRefused > 0) {
      if (nowMs - this.#failedAtMs >= quietMs) this.#warn(this.#describeError(error ?? whyRefused ?? 'a write failed'));
      this.#failedAtMs = nowMs;
    }
    if (damaged > 0 && this.#damaged === 0) this.#warn(this.#describeDamage(damaged));
    this.#damaged = Math.max(this.#damaged, damaged);
  }

  status(workers: readonly { readonly stats: WorkerStats }[]): SessionLogStatus {
    const logs = workers.flatMap(({ stats }) => stats.log ?? []);
    const [error] = logs.flatMap((log) => log.error ?? []);
    return {
      folder: this.#folder,
      bytes: attempt(() => bytesOfLogs(this.#folder), this.#usage.bytes),
      liveBytes: this.#usage.liveBytes,
      limitBytes: this.#usage.limitBytes,
      evicted: this.#evicted,
      damaged: this.#damaged,
      refused: this.#refused,
      problems: [
        ...(error === undefined ? [] : [this.#describeError(error)]),
        ...(error === undefined && isCrowded(this.#usage) ? [this.#describeCrowding()] : []),
        ...(this.#damaged === 0 ? [] : [this.#describeDamage(this.#damaged)]),
      ],
    };
  }

  #describeCrowding(): string {
    const { liveBytes, limitBytes } = this.#usage;
    const [share, limit] = [
      Math.round((100 * liveBytes) / Math.max(1, limitBytes)),
      Math.round(limitBytes / 1024 ** 2),
    ];
    return `sessions take ${share} % of the ${limit} MB allowed for the session log in ${this.#folder}: at ${100 * liveShares.new} %, a new session is refused, or evicts a session that has no lifetime or that a crawler left behind; raise --session-log-bytes, free some space there, or lower --idle`;
  }

  #describeError(error: string): string {
    return `the session log in ${this.#folder} has failed (${error}): a change that cannot be written is refused with 503; free some space there, raise --session-log-bytes, or stop and start with another --session-log <dir>`;
  }

  #describeDamage(count: number): string {
    return `the session log in ${this.#folder} had torn or damaged records, which were skipped (${count}); unless a node was killed while it wrote, check the disk and that no other program writes there`;
  }
}
