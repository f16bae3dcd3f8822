import { formatSize } from '@limpet/config';

/** Consecutive samples above the limit. Memory that garbage collection frees a second later is not a leak. */
const samplesMin = 3;
/** A process that is above the limit from its start is restarted at this multiple of its size then. */
const growthMax = 2;

/** A node that serves, or a job that runs all the time. */
export interface MemorySample {
  readonly id: string;
  /** Differs for each of its processes. */
  readonly incarnation: number;
  readonly memoryBytes: number;
  readonly startMemoryBytes?: number;
  /** Nothing says when a job has finished its start. What it takes while this is set, its next process may need too. */
  readonly mayBeStarting?: boolean;
}

export type MemoryStep =
  | { readonly kind: 'restart'; readonly id: string; readonly bytes: number }
  /** The process has never been below the limit. That is reported once. */
  | { readonly kind: 'spare'; readonly warning: string };

interface MemoryHistory {
  readonly incarnation: number;
  /** Above the limit, and above the bound. */
  samplesOver: number;
  samplesOverBound: number;
  /** The size at which it is restarted: the limit, once it has been below that. */
  boundBytes: number;
  isReported: boolean;
  /** The size at which its next process counts as started. */
  nextStartBytes: number;
}

/** Selects nodes and jobs to restart for their memory use, one at a time. */
export class MemoryLimit {
  readonly maxBytes: number;
  readonly #histories = new Map<string, MemoryHistory>();

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** Whether the next sample of the process may lead to a step. */
  mayAct({ id, incarnation, memoryBytes }: MemorySample): boolean {
    const history = this.#histories.get(id);
    return (
      memoryBytes > (history?.incarnation === incarnation && history.isReported ? history.boundBytes : this.maxBytes)
    );
  }

  /** What the status says of a process that is spared; null for any other. */
  findWarning(id: string, incarnation: number): string | null {
    const history = this.#histories.get(id);
    if (history?.incarnation !== incarnation || !history.isReported || history.boundBytes === this.maxBytes)
      return null;
    return this.#explain(id, history);
  }

  #explain(id: string, { boundBytes }: MemoryHistory): string {
    return `${id} needs more than --max-memory ${formatSize(this.maxBytes)} from its start, so it is restarted only above ${formatMib(boundBytes)}: raise the limit`;
  }

  /** Takes one sample of each process. `mayRestart` says whether one can be restarted now. */
  step(samples: readonly MemorySample[], mayRestart: (id: string) => boolean): MemoryStep | null {
    const sampled = samples.map((sample) => ({ ...sample, history: this.#record(sample) }));
    for (const { id, memoryBytes: bytes, mayBeStarting, history } of sampled.sort(
      (a, b) => b.memoryBytes - a.memoryBytes,
    )) {
      if (!mayRestart(id)) continue;
      if (history.samplesOverBound >= samplesMin) {
        history.samplesOverBound = 0;
        // A spared process may only have filled a cache. Its bound is raised once, because it may also leak.
        const isFirstSpared = history.boundBytes > this.maxBytes && history.nextStartBytes === 0;
        if (mayBeStarting || isFirstSpared) history.nextStartBytes = bytes;
        return { kind: 'restart', id, bytes };
      }
      if (history.samplesOver >= samplesMin && history.boundBytes > this.maxBytes && !history.isReported) {
        history.isReported = true;
        return { kind: 'spare', warning: this.#explain(id, history) };
      }
    }
    return null;
  }

  #record({ id, incarnation, memoryBytes, startMemoryBytes = 0, mayBeStarting }: MemorySample): MemoryHistory {
    let history = this.#histories.get(id);
    if (history?.incarnation !== incarnation) {
      const nextStartBytes = history?.nextStartBytes ?? 0;
      const startBytes = Math.max(startMemoryBytes, nextStartBytes);
      const boundBytes = startBytes > this.maxBytes ? growthMax * startBytes : this.maxBytes;
      history = { incarnation, samplesOver: 0, samplesOverBound: 0, boundBytes, isReported: false, nextStartBytes };
      this.#histories.set(id, history);
    }
    if (memoryBytes > 0 && memoryBytes <= this.maxBytes && !mayBeStarting) {
      history.boundBytes = this.maxBytes;
      history.nextStartBytes = 0;
    }
    history.samplesOver = memoryBytes > this.maxBytes ? history.samplesOver + 1 : 0;
    history.samplesOverBound = memoryBytes > history.boundBytes ? history.samplesOverBound + 1 : 0;
    return history;
  }
}

export const formatMib = (bytes: number): string => `${Math.round(bytes / 1024 ** 2)} MiB`;
