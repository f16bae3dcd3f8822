import type { Encoded, RequestId, SessionRecord } from '@limpet/core';
import type { Verdict } from '../engine/engine.ts';
import type { ReplacedSession } from './contract.ts';

/** Commits that the repository does not have yet. They are written atomically, as one version. */
export class PendingChanges {
  /** The session without these changes. A rollback cannot load it: a server that rejects writes may also have lost data. */
  readonly base: SessionRecord;
  readonly set = new Map<string, Uint8Array>();
  /** Requests that had not committed yet, and whose changes are in it. */
  readonly carried: RequestId[] = [];
  readonly remove = new Set<string>();
  /** The previous values of the changed attributes, for detecting conflicts. */
  readonly before = new Map<string, Encoded | undefined>();
  /** Everything is written, not only `set`: the session ends, or the repository has lost it. */
  isWhole = false;
  bury: ReplacedSession | null = null;
  /** Called when the write has succeeded. */
  written: () => void = () => {};
  /** Whether the timeout for its requests has been started. */
  isAwaited = false;
  /** Its requests were acknowledged before the write succeeded (`serve-from-memory`). */
  isPromised = false;
  readonly verdict: Promise<Verdict>;
  #settle: (verdict: Verdict) => void = () => {};

  constructor(base: SessionRecord) {
    this.base = base;
    this.verdict = new Promise((resolve) => {
      this.#settle = resolve;
    });
  }

  put(field: string, value: Uint8Array): void {
    this.remove.delete(field);
    this.set.set(field, value);
  }

  drop(field: string): void {
    this.set.delete(field);
    this.remove.add(field);
  }

  /** Only the first call has an effect. */
  settle(verdict: Verdict): void {
    this.#settle(verdict);
  }
}
