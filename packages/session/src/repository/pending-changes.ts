import type { Encoded, RequestId, SessionRecord } from '@limpet/core';
import type { Verdict } from '../engine/engine.ts';
import type { ReplacedSession } from './contract.ts';

/** What commits have made of a session and the repository does not have yet: written as one version, so all of it or nothing. */
export class PendingChanges {
  /** The session without these changes. A rollback cannot load it: a server that rejects writes may also have lost data. */
  readonly base: SessionRecord;
  readonly set = new Map<string, Uint8Array>();
  /** Requests that had not committed yet, and whose changes are in it. */
  readonly carried: RequestId[] = [];
  readonly remove = new Set<string>();
  /** The attributes it changes as they were in the version that it is made of. */
  readonly before = new Map<string, Encoded | undefined>();
  /** Everything is written, not only `set`: the session ends, or the repository has lost it. */
  isWhole = false;
  bury: ReplacedSession | null = null;
  /** Called when the repository has it. */
  written: () => void = () => {};
  /** Somebody counts the time that its requests wait. */
  isAwaited = false;
  /** Its requests have been answered as if it were written. */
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

  /** The first word counts. */
  settle(verdict: Verdict): void {
    this.#settle(verdict);
  }
}
