import type { SessionId } from '@limpet/core';
import type { Verdict } from '@limpet/session';
import type { SessionLog } from '../files/session-log.ts';

/** The pause after a sync that has failed, in milliseconds. */
const againMs = 1_000;

const unsynced: Verdict = { kind: 'unknown', why: 'deadline' };

/**
 * The sessions whose sign-out is in a synced log, and not yet on the disk. A power failure would undo it, so no response may show it: neither
 * that of the sign-out itself, nor that of a second click, which finds nothing left to change.
 */
export class PendingSignOuts {
  readonly #log: Pick<SessionLog, 'sync'>;
  readonly #onDisk: () => void;
  /** Each resolves with false if its sync has failed. The session then stays here until another succeeds. */
  readonly #syncs = new Map<SessionId, Promise<boolean>>();

  constructor(log: Pick<SessionLog, 'sync'>, onDisk: () => void) {
    this.#log = log;
    this.#onDisk = onDisk;
  }

  has(id: SessionId): boolean {
    return this.#syncs.size > 0 && this.#syncs.has(id);
  }

  add(id: SessionId): void {
    const isNewest = (): boolean => this.#syncs.get(id) === sync;
    const sync: Promise<boolean> = this.#log.sync().then(
      () => {
        if (isNewest()) this.#syncs.delete(id);
        this.#onDisk();
        return true;
      },
      () => {
        setTimeout(() => isNewest() && this.add(id), againMs).unref();
        return false;
      },
    );
    this.#syncs.set(id, sync);
  }

  /** The verdict, once the session's sign-out is on the disk. */
  confirm(id: SessionId, verdict: Verdict): Verdict | Promise<Verdict> {
    const sync = this.#syncs.size === 0 ? undefined : this.#syncs.get(id);
    return sync === undefined ? verdict : sync.then((isOnDisk) => (isOnDisk ? verdict : unsynced));
  }
}
