import type { IdempotencyDigests, SessionId } from '@limpet/core';

/** The request that holds a key, and its fingerprint. */
interface KeyLock {
  readonly holder: object;
  readonly print: string;
}

/**
 * Locks the Idempotency-Keys of running requests. A request takes the lock before it looks for a stored response, so any earlier request
 * with the key has committed by then, and no other can start.
 */
export class IdempotencyLocks {
  readonly #turns = new Map<string, KeyLock>();

  /** `running`: the same request runs here already. `reused`: another request runs under the key. */
  take(session: SessionId, { key, print }: IdempotencyDigests, holder: object): 'taken' | 'running' | 'reused' {
    const name = `${session} ${key}`;
    const turn = this.#turns.get(name);
    if (turn !== undefined) return turn.print === print ? 'running' : 'reused';
    this.#turns.set(name, { holder, print });
    return 'taken';
  }

  /** Releases the lock if `holder` has it. */
  give(session: SessionId, { key }: IdempotencyDigests, holder: object): void {
    const name = `${session} ${key}`;
    if (this.#turns.get(name)?.holder === holder) this.#turns.delete(name);
  }
}
