import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Config } from '@limpet/config';
import { attempt } from '@limpet/core';
import { hasMissingFiles, holdLogs } from '@limpet/session-log';
import { clockZeroNow } from '@limpet/system';
import type { SaveOutcome } from '../base/events.ts';
import type { RunDirectory } from '../run-directory/run-directory.ts';
import { ViewHistory } from '../run-directory/view-history.ts';
import {
  claimLogFolder,
  type LogFolderSettings,
  logsIn,
  ownerFileIn,
  removeAbandoned,
  removeLogFolder,
} from './log-folder.ts';
import { defaultLogBytes, machineMemory, sharedMemory } from './log-location.ts';
import { isSaved } from './orphaned-log.ts';
import { saveLog, saveLogEarly } from './save.ts';
import { removeSavedFiles } from './saved-files.ts';

export interface CurrentLogParts extends Pick<LogFolderSettings, 'clockZeroMs' | 'loaded' | 'loadedBytes'> {
  readonly path: string;
  readonly run: RunDirectory;
  readonly options: Config;
}

/** A smaller change of the gap between the cluster's clock and the time of day is not worth a write. */
const gapToleranceMs = 1_000;

/** The log folder of the running cluster. */
export class CurrentLog {
  readonly path: string;
  readonly clockZeroMs: number;
  readonly #run: RunDirectory;
  readonly #options: Config;
  #loaded: readonly string[];
  #loadedBytes: number;
  #wasDeleted = false;
  #claimedAheadMs = 0;
  #held: ReturnType<typeof holdLogs> | null = null;

  constructor({ path, run, options, clockZeroMs, loaded, loadedBytes = 0 }: CurrentLogParts) {
    this.#loadedBytes = loadedBytes;
    this.path = path;
    this.clockZeroMs = clockZeroMs;
    this.#run = run;
    this.#options = options;
    this.#loaded = loaded;
  }

  /** The folder that the workers write to. */
  get logs(): string {
    return logsIn(this.path);
  }

  get #aheadMs(): number {
    return this.clockZeroMs - clockZeroNow();
  }

  get #settings(): LogFolderSettings {
    const { idleMs, deadlineMs, keepSessions, sessionLog, sessionSyncMs } = this.#options;
    const survivesReboot = sessionLog !== null || sessionSyncMs > 0;
    return {
      idleMs,
      deadlineMs,
      keepsSessions: keepSessions,
      survivesReboot,
      clockZeroMs: this.clockZeroMs,
      loaded: this.#loaded,
      loadedBytes: this.#loadedBytes,
    };
  }

  /** The budget of the logs. */
  get bytesMax(): number {
    return this.#options.sessionLogBytes ?? defaultLogBytes(machineMemory(), this.#loadedBytes);
  }

  /** Records what the loaded sessions take, if the default budget depends on it. Throws when it cannot. */
  recordLoadedBytes(bytes: number): void {
    const before = this.bytesMax;
    this.#loadedBytes = bytes;
    if (this.bytesMax !== before) this.claim();
  }

  /** Records this supervisor and its options in the folder. Throws when it cannot. */
  claim(): void {
    claimLogFolder(this.path, this.#run, this.#settings);
    this.#claimedAheadMs = this.#aheadMs;
  }

  /** After a reboot, only the folder tells how far the cluster's clock was from the time of day. If that write fails, the next call repeats it. */
  recordClockGap(): void {
    if (Math.abs(this.#aheadMs - this.#claimedAheadMs) > gapToleranceMs) attempt(() => this.claim(), undefined);
  }

  /** Keeps the loaded sessions open until the first view: before the workers have opened them, nobody else could restore them. */
  holdLoaded(): void {
    this.#held = holdLogs(this.logs);
  }

  /** Whether files of this worker's log are gone. */
  isIncomplete(address: string): boolean {
    return attempt(() => hasMissingFiles(join(this.logs, address)), false);
  }

  /** Makes the folder again if it was deleted, and returns whether it was. */
  renew(): boolean {
    if (existsSync(this.logs) && existsSync(ownerFileIn(this.path))) return false;
    this.#wasDeleted = true;
    this.claim();
    this.#held?.restore();
    return true;
  }

  /** Deletes the saved files that were loaded, if a view on disk has made them outdated. */
  removeLoaded(): void {
    this.#release();
    if (this.#loaded.length === 0 || this.#isSaved()) return;
    removeSavedFiles(this.#run.saved, this.#loaded);
    this.#loaded = [];
  }

  #release(): void {
    this.#held?.close();
    this.#held = null;
  }

  #isSaved(): boolean {
    return isSaved({ path: this.path, loaded: this.#loaded }, this.#run, new ViewHistory(this.#run.views).newest);
  }

  /** For a stop that has to wait for the app. Who kills the cluster meanwhile, as Docker does after 10 s, may take its shared memory too. */
  async saveEarly(signal: AbortSignal): Promise<void> {
    const { path } = this;
    if (!this.#options.keepSessions || dirname(path) === this.#run.saved) return;
    await saveLogEarly({ ...this.#settings, path, aheadMs: this.#aheadMs }, this.#run, signal);
  }

  /** After the workers have ended. `expected`: the sessions that they last reported. Null: there was nothing to save. */
  async save(expected: number, signal?: AbortSignal): Promise<SaveOutcome | null> {
    const { path } = this;
    this.#release();
    removeAbandoned(
      [sharedMemory, dirname(path)].filter((directory) => directory !== this.#run.saved),
      this.#run,
    );
    const why = `the session log ${path} was deleted while the cluster ran`;
    const isNeeded = this.#options.keepSessions && !this.#isSaved();
    if (!isNeeded || !existsSync(this.logs)) {
      removeLogFolder(path, this.#run);
      return isNeeded ? { sessions: 0, unsaved: expected, why, ms: 0 } : null;
    }
    const folder = { ...this.#settings, path, aheadMs: this.#aheadMs };
    const isOwnerless = !existsSync(ownerFileIn(path));
    const outcome = await saveLog(folder, this.#run, expected, signal);
    const missing = (this.#wasDeleted || isOwnerless) && outcome.why === null ? expected - outcome.sessions : 0;
    return missing > 0 ? { ...outcome, unsaved: missing, why } : outcome;
  }
}
