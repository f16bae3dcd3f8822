import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { readJson, replaceReservedFile, runDirectoryAt, tryLock } from '@limpet/supervisor';
import type { NotifyLedger } from './ledger.ts';

const reservedBytes = 32 * 1024;
/** Another process holds the lock only while it writes the file, so one that holds it longer is suspended. */
const lockWaitMs = 2_000;

/** A damaged file counts as empty: a repeated message does less harm than none. */
export function readLedger(runDir: string): NotifyLedger {
  const { topics, outbox, ...rest } = Object(readJson(runDirectoryAt(runDir).notifications)) as Partial<NotifyLedger>;
  return {
    ...rest,
    topics: Array.isArray(topics) ? topics.filter((one) => typeof one?.incident?.event === 'string') : [],
    outbox: Array.isArray(outbox) ? outbox.filter((one) => Array.isArray(one?.lines)) : [],
  };
}

/** The ledger that the supervisor, the sender and a backup share. */
export class LedgerFile {
  readonly runDir: string;
  /** The ledger while not even the reserved room can take it. */
  #unsaved: NotifyLedger | null = null;

  constructor(runDir: string) {
    this.runDir = runDir;
  }

  get isSaved(): boolean {
    return this.#unsaved === null;
  }

  read(): NotifyLedger {
    return this.#unsaved === null ? readLedger(this.runDir) : structuredClone(this.#unsaved);
  }

  /** The first call reserves the room for a full disk. */
  async update<Result>(change: (ledger: NotifyLedger) => Result): Promise<Result> {
    const run = runDirectoryAt(this.runDir);
    const endMs = performance.now() + lockWaitMs;
    let lock = await tryLock(run, 'ledger');
    while (lock === null && performance.now() < endMs) lock = await sleep(10).then(() => tryLock(run, 'ledger'));
    try {
      const ledger = this.read();
      const before = JSON.stringify(ledger);
      const result = change(ledger);
      const after = JSON.stringify(ledger);
      if (after === before && this.isSaved && existsSync(run.notifications)) return result;
      this.#unsaved = ledger;
      try {
        replaceReservedFile(run.notifications, after, false, reservedBytes);
        this.#unsaved = null;
      } catch {
        // This process then sends the messages itself.
      }
      return result;
    } finally {
      await lock?.release();
    }
  }
}
