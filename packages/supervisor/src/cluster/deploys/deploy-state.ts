import type { PlacementOverride } from '@limpet/core';
import type { Reason } from '../../base/events.ts';
import type { DesiredState } from '../../settings/desired-state.ts';
import { settlePins } from '../../settings/kept-versions.ts';

interface Recall {
  readonly version: string;
  readonly why: Reason;
}

/** What a supervisor remembers of deploys besides the desired state. It is not stored. */
export class DeployState {
  /** Workers have been told to stand by, and have not all answered. */
  awaitsStandby = false;
  #crashes = 0;
  #lastRecall: Recall | null = null;

  /** Crashes of the new version's nodes since the rollout began. */
  get crashes(): number {
    return this.#crashes;
  }

  /** The version that was rolled back last, and why. */
  get lastRecall(): Recall | null {
    return this.#lastRecall;
  }

  countCrash(): void {
    this.#crashes += 1;
  }

  forgetCrashes(): void {
    this.#crashes = 0;
  }

  recordRecall(version: string, why: Reason): void {
    this.#lastRecall = { version, why };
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
