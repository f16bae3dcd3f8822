import { failureTime, type PinTable } from '@limpet/core';
import { InputTimeout } from '@limpet/system';

/** Requests that may wait at a time. When there are more, a client is making ids up, and further ones do not wait. */
const waitingMax = 1_000;
/** Maximum remembered ids that no balancer has pinned. Requests do not wait for them again. */
const unknownMax = 10_000;
/** A supervisor that takes longer is not waited for until it has replied. */
const syncTimeoutMs = failureTime(1_000);

interface PinWaiter {
  readonly keys: readonly string[];
  /** The first sync that was sent after the request arrived. */
  readonly sync: number;
  readonly resolve: () => void;
}

/**
 * With several balancers, a client's next request may arrive before the pin that another balancer has just learned. That balancer has
 * sent the pin before the response, so one round trip to the supervisor (a sync) shows whether there is one. One sync runs at a time.
 */
export class LatePins {
  readonly #table: PinTable;
  readonly #sendSync: (sync: number) => boolean;
  readonly #waiting = new Set<PinWaiter>();
  readonly #unknown = new Set<string>();
  #lastSync = 0;
  #state: 'idle' | 'syncing' | 'overdue' = 'idle';
  #timer: InputTimeout | undefined;

  /** `sendSync` returns false if there is no supervisor. */
  constructor(table: PinTable, sendSync: (sync: number) => boolean) {
    this.#table = table;
    this.#sendSync = sendSync;
  }

  /** Resolves when these keys are pinned, or when no balancer has pinned them. Null: there is nothing to wait for. */
  until(all: readonly string[]): Promise<void> | null {
    const keys = all.filter((key) => !this.#unknown.has(key) && !this.#isPinned(key));
    if (keys.length === 0 || this.#state === 'overdue' || this.#waiting.size >= waitingMax) return null;
    const sync = this.#lastSync + 1;
    if (this.#state === 'idle' && !this.#startSync()) return null;
    return new Promise((resolve) => this.#waiting.add({ keys, sync, resolve }));
  }

  /** Call when pins from other balancers are in the table. `sync`: the sync that the supervisor confirms with them. */
  onPins(sync?: number): void {
    for (const waiter of this.#waiting) {
      const missing = waiter.keys.filter((key) => !this.#isPinned(key));
      if (missing.length > 0 && waiter.sync > (sync ?? 0)) continue;
      for (const key of missing) this.#markUnknown(key);
      this.#waiting.delete(waiter);
      waiter.resolve();
    }
    if (sync !== this.#lastSync) return;
    if (this.#waiting.size === 0 || !this.#startSync()) this.reset();
  }

  /** Ends all waits. Call when a supervisor has connected, which knows of no earlier sync. */
  reset(): void {
    this.#timer?.clear();
    this.#state = 'idle';
    for (const { resolve } of this.#waiting) resolve();
    this.#waiting.clear();
  }

  #startSync(): boolean {
    if (!this.#sendSync(this.#lastSync + 1)) return false;
    this.#lastSync += 1;
    this.#state = 'syncing';
    this.#timer?.clear();
    this.#timer = new InputTimeout(() => {
      this.reset();
      this.#state = 'overdue';
    }, syncTimeoutMs);
    return true;
  }

  #isPinned(key: string): boolean {
    return this.#table.find(key, Date.now()) !== null;
  }

  #markUnknown(key: string): void {
    this.#unknown.add(key);
    const [oldest] = this.#unknown;
    if (this.#unknown.size > unknownMax && oldest !== undefined) this.#unknown.delete(oldest);
  }
}
