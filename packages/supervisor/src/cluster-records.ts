import { release } from '@limpet/core';
import { reasonOf } from './base/files.ts';
import type { Stoppable } from './control/stop.ts';
import { bootId, startTimeOf } from './process/proc.ts';
import type { ProcessEnvironment } from './run-directory/process-environment.ts';
import { type ClusterFile, writeClusterFile } from './run-directory/run-directory.ts';
import { type RecordedOptions, writeOptions } from './settings/recorded-options.ts';

/** What the run directory says of the cluster that runs: where it is, and what its processes were started with. */
export class ClusterRecords {
  readonly #environment: ProcessEnvironment;

  constructor(environment: ProcessEnvironment) {
    this.#environment = environment;
  }

  /** For commands: this supervisor, and where it is met. */
  writePlace(urls: Pick<ClusterFile, 'url' | 'redirectUrl' | 'adminUrl'>): void {
    const { run, sockets, clockZeroMs } = this.#environment;
    const supervisor = { release, pid: process.pid, startTime: startTimeOf(process.pid), boot: bootId() };
    try {
      writeClusterFile(run, { ...supervisor, sockets, clockZeroMs, ...urls });
    } catch (error) {
      this.#environment.warn(`commands may not find this cluster: ${reasonOf(error)}`);
    }
  }

  /** What differs is forgotten when no worker is left that was started with it. */
  writeOptionsAfter(workers: readonly Stoppable[], recorded: RecordedOptions, isServing: () => boolean): void {
    void Promise.all(workers.map(({ running }) => running.ended)).then(() => {
      if (isServing()) this.writeOptions(recorded);
    });
  }

  /** For the next supervisor. That it cannot be written harms nobody yet. */
  writeOptions(recorded: RecordedOptions): void {
    const why = writeOptions(this.#environment.run.options, recorded);
    if (why !== null) this.#environment.warn(why);
  }
}
