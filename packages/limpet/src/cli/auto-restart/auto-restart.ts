import { formatSize, type ResolvedOptions } from '@limpet/config';
import type { Cluster, NodeStatus, Status } from '@limpet/supervisor';
import { messageOf } from '../../base/terminal/units.ts';
import { AppWatch } from './watch-app.ts';

const sampleMs = 1_000;
const mib = 1024 ** 2;

/** Implements --watch and --max-memory until the cluster stops. `log` receives messages for the operator. */
export class AutoRestart {
  readonly #cluster: Cluster;
  readonly #appFile: string;
  readonly #log: (message: string) => void;
  #watch: AppWatch | null = null;
  #timer: NodeJS.Timeout | null = null;
  #applied = '';

  constructor(cluster: Cluster, appFile: string, log: (message: string) => void) {
    this.#cluster = cluster;
    this.#appFile = appFile;
    this.#log = log;
    void cluster.stopped.then(() => this.#close());
  }

  /** Applies the settings. If they have changed, the history of restarts is reset. */
  applySettings({ settings, origins }: Pick<ResolvedOptions, 'settings' | 'origins'>): void {
    const { watch, watchIgnore, maxMemory } = settings;
    const hasDrainTime = origins.drainTime !== 'default';
    const wanted = JSON.stringify([watch, watchIgnore, maxMemory, hasDrainTime]);
    if (wanted === this.#applied) return;
    this.#applied = wanted;
    this.#close();
    const [cluster, appFile, log] = [this.#cluster, this.#appFile, this.#log];
    if (watch) this.#watch = new AppWatch({ cluster, appFile, settings, hasDrainTime, log });
    if (maxMemory === 0) return;
    const limit = new MemoryLimit(maxMemory);
    this.#timer = setInterval(() => void this.#checkMemory(limit, formatSize(maxMemory)), sampleMs);
  }

  async #checkMemory(limit: MemoryLimit, most: string): Promise<void> {
    const timer = this.#timer;
    let status = this.#cluster.status();
    // A quiet cluster reports seldom, and one report must not count as several samples.
    if (limit.mayRestart(status.nodes)) {
      await this.#cluster.refreshStatus();
      if (timer !== this.#timer) return;
      status = this.#cluster.status();
    }
    const step = limit.step(status.nodes, isQuiet(status));
    if (step === null) return;
    const what = `${step.node} uses ${Math.round(step.bytes / mib)} MiB, more than --max-memory ${most}`;
    if (step.kind === 'spare') {
      this.#log(
        `${what}, and has done so since its start. A restart would not help, so it keeps running: raise the limit`,
      );
      return;
    }
    this.#log(`${what}: it is drained and restarted`);
    try {
      this.#cluster.restart(step.node);
    } catch (error) {
      this.#log(`${step.node} was not restarted: ${messageOf(error)}`);
    }
  }

  #close(): void {
    this.#watch?.close();
    this.#watch = null;
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }
}

/** Consecutive samples above the limit. Memory that garbage collection frees a second later is not a leak. */
const samplesMin = 3;

type NodeMemory = Pick<
  NodeStatus,
  'id' | 'incarnation' | 'health' | 'mode' | 'leaving' | 'memoryBytes' | 'startMemoryBytes'
>;

/** `spare`: the process has never been below the limit. That is reported once. */
export interface MemoryStep {
  readonly kind: 'restart' | 'spare';
  readonly node: string;
  readonly bytes: number;
}

interface MemoryHistory {
  readonly incarnation: number;
  samplesOver: number;
  wasBelow: boolean;
  isSpared: boolean;
}

/** Selects nodes to restart for their memory use, one at a time. */
export class MemoryLimit {
  readonly #maxBytes: number;
  readonly #histories = new Map<string, MemoryHistory>();

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Whether a node is above the limit, unless it has been spared. */
  mayRestart(nodes: readonly NodeMemory[]): boolean {
    return nodes.some(({ id, incarnation, memoryBytes }) => {
      const history = this.#histories.get(id);
      const isSpared = history?.incarnation === incarnation && history.isSpared && !history.wasBelow;
      return memoryBytes > this.#maxBytes && !isSpared;
    });
  }

  /** Takes one sample. `isQuiet` means that a node can be restarted now. */
  step(nodes: readonly NodeMemory[], isQuiet: boolean): MemoryStep | null {
    const serving = nodes.filter(({ health, mode, leaving }) => health === 'alive' && mode === 'ready' && !leaving);
    const sampled = serving.map((node) => ({ node: node.id, bytes: node.memoryBytes, history: this.#sample(node) }));
    for (const { node, bytes, history } of isQuiet ? sampled.sort((a, b) => b.bytes - a.bytes) : []) {
      if (history.samplesOver < samplesMin || (history.isSpared && !history.wasBelow)) continue;
      history.samplesOver = 0;
      history.isSpared = !history.wasBelow;
      return { kind: history.isSpared ? 'spare' : 'restart', node, bytes };
    }
    return null;
  }

  #sample({ id, incarnation, memoryBytes, startMemoryBytes = 0 }: NodeMemory): MemoryHistory {
    let history = this.#histories.get(id);
    if (history?.incarnation !== incarnation) {
      history = { incarnation, samplesOver: 0, wasBelow: startMemoryBytes <= this.#maxBytes, isSpared: false };
      this.#histories.set(id, history);
    }
    history.samplesOver = memoryBytes > this.#maxBytes ? history.samplesOver + 1 : 0;
    history.wasBelow ||= memoryBytes > 0 && memoryBytes <= this.#maxBytes;
    return history;
  }
}

/** The view is settled, no restart is under way, and either another node serves or none is about to start or end. */
export const isQuiet = ({ settled, restarts, nodes }: Status): boolean =>
  settled &&
  restarts.length === 0 &&
  (nodes.filter(({ health, mode }) => mode === 'ready' && health === 'alive').length > 1 ||
    nodes.every(
      ({ health, mode, givenUp }) =>
        (mode === 'ready' && health === 'alive') || (health === 'dead' && (mode === 'drain' || givenUp)),
    ));
