import {
  applyRetention,
  isShortOfRoom,
  logKeptFrom,
  logKeptMs,
  markEnded,
  type SessionId,
  snapshot,
  type WorkingRecord,
  type WritePriority,
  workingRecord,
} from '@limpet/core';
import type { IndexEntry } from '../files/index-rows.ts';
import type { RewriteSource } from '../files/log-maintenance.ts';
import type { Expiry } from '../rules/expiry.ts';
import type { Ownership } from '../rules/ownership.ts';
import { decideRetention, trimForRoom } from '../rules/retention.ts';
import type { LogEngineOptions, PrimaryHooks } from './engine-options.ts';
import type { PrimarySessions } from './primary-sessions.ts';
import type { SessionWriter } from './session-writer.ts';

/** What housekeeping, eviction and compaction do to one session. None of it adds a session to the cache. */
export class SessionUpkeep {
  readonly #options: LogEngineOptions & PrimaryHooks;
  readonly #ownership: Ownership;
  readonly #sessions: PrimarySessions;
  readonly #writer: SessionWriter;

  constructor(
    options: LogEngineOptions & PrimaryHooks,
    ownership: Ownership,
    sessions: PrimarySessions,
    writer: SessionWriter,
  ) {
    this.#options = options;
    this.#ownership = ownership;
    this.#sessions = sessions;
    this.#writer = writer;
  }

  /** Forgets or ends a session that the index shows as expired, or else takes it over. */
  maintain(key: Uint8Array, expiry: Expiry, priority: WritePriority): void {
    const { log } = this.#options;
    const id = log.idOf(key);
    if (id === null || this.#ownership.may(id) !== 'yes') return;
    const isInUse = this.#isInUse(id);
    if (expiry === 'forget' && !isInUse) {
      this.#sessions.live.delete(id);
      log.forget(key);
      return;
    }
    const session = this.#sessions.load(id);
    if (session === null) return;
    if (!isInUse) this.#writer.endIfOver(session);
    this.#writer.writeWholeIfNeeded(session, priority);
  }

  /** Ends a session to make room, unless a request uses it or it is another worker's. */
  evict(key: Uint8Array, entry: IndexEntry): boolean {
    const { log, now } = this.#options;
    const id = log.idOf(key);
    if (id === null || this.#ownership.may(id) !== 'yes' || this.#isInUse(id)) return false;
    const record = this.#sessions.load(id)?.record;
    if (!record) return false;
    // A retry of the request that has created it comes without its id. Any other must still find its entry, or it would run again.
    const requestsFrom = entry.hasReturned ? now() - logKeptMs(this.#options) : Number.POSITIVE_INFINITY;
    applyRetention(record, { requestsFrom, responsesFrom: now(), nowMs: now() });
    const isFinal = record.log.size === 0 && !log.hasOlderElsewhere(entry);
    // On a copy, because the session stays if its tombstone cannot be written.
    const tombstone = workingRecord(record);
    markEnded(tombstone, this.#writer.nextStamp(record), now());
    if (!log.write([{ kind: 'whole', record: snapshot(tombstone), isFinal }], 'reserve')) return false;
    this.#sessions.live.delete(id);
    return true;
  }

  #isInUse(id: SessionId): boolean {
    return this.#options.isHandedOver(id) || (this.#sessions.live.peek(id)?.running.length ?? 0) > 0;
  }

  /** Gives compaction the cached records, and the rule for which requests and responses a rewritten record keeps. */
  get rewriteSource(): RewriteSource {
    const { log, now } = this.#options;
    const { enteredAtMs } = this.#sessions;
    const retention = decideRetention(this.#options, now(), enteredAtMs, null);
    const cached = (id: SessionId): WorkingRecord | null => {
      const record = this.#sessions.cached(id);
      if (record === null) return null;
      const requestsFrom = logKeptFrom(
        record,
        this.#sessions.live.peek(id)?.running ?? [],
        now(),
        logKeptMs(this.#options),
      );
      applyRetention(record, { ...retention, requestsFrom });
      return record;
    };
    if (!isShortOfRoom(log.room.usage)) return { cached, trim: (record) => applyRetention(record, retention) };
    return { cached, trim: (record) => trimForRoom(record, this.#options, retention.nowMs, enteredAtMs) };
  }
}
