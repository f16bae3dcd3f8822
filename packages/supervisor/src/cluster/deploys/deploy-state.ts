import type { PlacementOverride } from '@limpet/core';
import type { Reason } from '../../base/events.ts';
import type { DesiredState } from '../../settings/desired-state.ts';
import { settlePins } from '../../settings/kept-versions.ts';

interface Recall {
  readonly version: string;
  readonly why: Reason;
  /** What the operator has to know about the version that serves again. */
  readonly warning?: string;
}

/** What a supervisor remembers of deploys besides the desired state. It is not stored. */
export class DeployState {
  /** Workers have been told to stand by, and have not all answered. */
  awaitsStandby = false;
  #crashes = 0;
  #lastRecall: Recall | null = null;
  #trial: AbortController | null = null;
  #waitingSinceMs: number | null = null;
  #waitedMs: number | null = null;

  /** Crashes of the new version's nodes since the rollout began. */
  get crashes(): number {
    return this.#crashes;
  }

  /** The version that was rolled back last, and why. */
  get lastRecall(): Recall | null {
    return this.#lastRecall;
  }

  get isTrying(): boolean {
    return this.#trial !== null;
  }

  /** The longest time for which the last deploy, or its rollback, has made requests wait; null if it has not. */
  get waitedMs(): number | null {
    return this.#waitedMs;
  }

  /** The signal is aborted by `endTrial`. */
  beginTrial(): AbortSignal {
    this.#trial = new AbortController();
    return this.#trial.signal;
  }

  endTrial(): void {
    this.#trial?.abort();
    this.#trial = null;
  }

  /** Requests wait from this moment on, unless they do already. */
  beginWait(sinceMs: number): void {
    this.#waitingSinceMs ??= sinceMs;
  }

  /** Returns for how long requests have waited, or null if they have not. */
  endWait(nowMs: number): number | null {
    if (this.#waitingSinceMs === null) return null;
    const waitedMs = Math.round(nowMs - this.#waitingSinceMs);
    this.#waitingSinceMs = null;
    this.#waitedMs = Math.max(this.#waitedMs ?? 0, waitedMs);
    return waitedMs;
  }

  /** Call when a deploy begins. */
  forgetWaits(): void {
    this.#waitingSinceMs = null;
    this.#waitedMs = null;
  }

  countCrash(): void {
    this.#crashes += 1;
  }

  forgetCrashes(): void {
    this.#crashes = 0;
  }

  recordRecall(recall: Recall): void {
    this.#lastRecall = recall;
  }

  /** Call when a new version gets this name. */
  forgetRecall(version: string): void {
    if (this.#lastRecall?.version === version) this.#lastRecall = null;
  }
}

/** The users who are pinned to a node or a version. placement.ts publishes them. */
export class Overrides {
  #all: readonly PlacementOverride[] = [];

  get all(): readonly PlacementOverride[] {
    return this.#all;
  }

  /** For placement.ts, which checks each new pin, and for the pins of an inherited view. */
  replace(all: readonly PlacementOverride[]): void {
    this.#all = all;
  }

  /** Call when a version loses its last users. */
  settle(versions: DesiredState['versions'], endedVersionSlot: number): void {
    this.#all = settlePins(this.#all, versions, endedVersionSlot);
  }
}
