import type { ResolvedOptions } from '@limpet/config';
import type { Cluster } from '@limpet/supervisor';
import { AppWatch } from './watch-app.ts';

/** Implements --watch until the cluster stops. `log` receives messages for the operator. */
export class AutoRestart {
  readonly #cluster: Cluster;
  readonly #appFile: string;
  readonly #log: (message: string) => void;
  #watch: AppWatch | null = null;
  #applied = '';

  constructor(cluster: Cluster, appFile: string, log: (message: string) => void) {
    this.#cluster = cluster;
    this.#appFile = appFile;
    this.#log = log;
    void cluster.stopped.then(() => this.#watch?.close());
  }

  applySettings({ settings, origins }: Pick<ResolvedOptions, 'settings' | 'origins'>): void {
    const { watch, watchIgnore } = settings;
    const hasDrainTime = origins.drainTime !== 'default';
    const wanted = JSON.stringify([watch, watchIgnore, hasDrainTime]);
    if (wanted === this.#applied) return;
    this.#applied = wanted;
    this.#watch?.close();
    const [cluster, appFile, log] = [this.#cluster, this.#appFile, this.#log];
    this.#watch = watch ? new AppWatch({ cluster, appFile, settings, hasDrainTime, log }) : null;
  }
}
