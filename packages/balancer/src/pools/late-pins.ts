import type { FreshKey, PinTable } from '@limpet/core';

/** Requests that may wait at a time. When there are more, a client is making ids up, and further ones do not wait. */
const waitingMax = 1_000;
/** Maximum remembered ids that no balancer reported in time. Requests do not wait for them again. */
const unknownMax = 10_000;

/** With several balancers, a client's next request may arrive before the pin that another balancer has just learned. */
export class LatePins {
  readonly #table: PinTable;
  readonly #waiting = new Set<() => void>();
  readonly #unknown = new Set<string>();

  constructor(table: PinTable) {
    this.#table = table;
  }

  /** Resolves when this key is known, after `ms` at the latest. Null: it is known, or is not waited for. */
  until({ key, ms }: FreshKey): Promise<void> | null {
    const isKnown = (): boolean => this.#table.find(key, Date.now()) !== null;
    if (this.#unknown.has(key) || this.#waiting.size >= waitingMax || isKnown()) return null;
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(look);
        resolve();
      };
      const look = (): void => {
        if (isKnown()) end();
      };
      const timer = setTimeout(() => {
        this.#giveUp(key);
        end();
      }, ms);
      this.#waiting.add(look);
    });
  }

  /** Call when pins from other balancers have arrived. */
  look(): void {
    for (const look of [...this.#waiting]) look();
  }

  #giveUp(key: string): void {
    this.#unknown.add(key);
    const [oldest] = this.#unknown;
    if (this.#unknown.size > unknownMax && oldest !== undefined) this.#unknown.delete(oldest);
  }
}
