import { setTimeout as sleep } from 'node:timers/promises';
import { markEnded, nextStamp, type SessionId, type WorkingRecord, workingRecord } from '@limpet/core';
import type { RepositoryClient, StoredVersion } from './contract.ts';
import { Rejection } from './store-errors.ts';
import { decodeRecord, encodeRecord, formatMark, parseMark } from './stored-record.ts';

/** Begins the name of a version that a transfer has written. */
const transferredBy = 'transferred-';
const againMs = 100;

export interface SessionTransferParts {
  readonly client: RepositoryClient;
  /** When the record expires in the repository. */
  readonly endOf: (record: WorkingRecord) => number;
  readonly lastUseOf: (record: WorkingRecord, stored: StoredVersion) => number;
}

/** Copies whole sessions into and out of a repository, for a cluster that changes its store. A change that another machine has made stays. */
export class SessionTransfer {
  readonly #parts: SessionTransferParts;

  constructor(parts: SessionTransferParts) {
    this.#parts = parts;
  }

  /** Rejects if the repository refuses this client, or has not replied within `waitMs`. */
  async reach(waitMs: number): Promise<void> {
    const late = sleep(waitMs, 'late', { ref: false });
    for (;;) {
      const ping = this.#parts.client.ping().then(() => 'reached');
      const result = await Promise.race([late, ping.catch((error) => (error instanceof Rejection ? error : 'again'))]);
      if (result === 'reached') return;
      if (result !== 'again') throw result === 'late' ? new Error('it does not reply') : result;
      await sleep(againMs);
    }
  }

  decode(id: SessionId, stored: StoredVersion): WorkingRecord {
    const record = decodeRecord(id, stored, 0);
    record.touchedAt = this.#parts.lastUseOf(record, stored);
    return record;
  }

  /** Yields each live session of this app with its stored version, and null for one whose id the repository does not have. */
  async *read(): AsyncGenerator<readonly [record: WorkingRecord, mark: string] | null> {
    for await (const stored of this.#parts.client.list?.() ?? []) {
      const record = this.decode(stored.id ?? ('' as SessionId), stored);
      if (!record.deleted) yield stored.id === undefined ? null : [record, stored.mark];
    }
  }

  /** Hides the app's sessions from machines that start later. Resolves with whether connect-redis' keys have some that no transfer copies. */
  async depart(): Promise<boolean> {
    const { client } = this.#parts;
    await client.depart?.();
    return (await client.former?.isShared()) ?? false;
  }

  /** Stores the session, unless the repository has another version than `copied` or one of a transfer. Null ends it, in any version. */
  async write(id: SessionId, session: WorkingRecord | null, copied: string | undefined): Promise<void> {
    const { client, endOf } = this.#parts;
    const stored = await (client.loadDeparted?.(id) ?? client.load(id));
    const former = stored === null ? null : parseMark(stored.mark);
    if (session !== null && stored !== null && stored.mark !== copied && !former?.by.startsWith(transferredBy)) return;
    const record = session === null ? stored && decodeRecord(id, stored, Date.now()) : workingRecord(session);
    if (record === null || record.deleted) return;
    const version = Math.max(record.mark.version, former?.version ?? 0);
    if (session === null) markEnded(record, nextStamp(version, `ended-${Date.now().toString(36)}`), Date.now());
    else record.mark = nextStamp(version, `${transferredBy}${Date.now().toString(36)}`);
    const [from, mark, set, { touchedAt }] = [
      stored?.mark ?? null,
      formatMark(record.mark),
      encodeRecord(record),
      record,
    ];
    const result = await client.write(id, {
      from,
      mark,
      set,
      remove: new Set(),
      isWhole: true,
      touchedAt,
      endsAt: endOf(record),
      replaces: null,
    });
    if (result === 'conflict' && session === null) await this.write(id, session, copied);
  }
}
