import { markDeleted, type SessionId, workingRecord } from '@limpet/core';
import { isSameEncoding } from '../codec/codec.ts';
import { unknown, type Verdict } from '../engine/engine.ts';
import { CachedSession } from './cached-session.ts';
import type { RepositoryClient, StoredVersion, VersionWrite } from './contract.ts';
import type { LoopTimeouts } from './loop-timeouts.ts';
import type { PendingChanges } from './pending-changes.ts';
import { Rejection } from './server-error.ts';
import type { StoreErrors } from './store-errors.ts';
import type { StoreHealth } from './store-health.ts';
import {
  attributeField,
  decodeRecord,
  encodeRecord,
  formatMark,
  isOfLog,
  isSameEntry,
  parseMark,
} from './stored-record.ts';
import type { VersionBuilder } from './version-builder.ts';

export interface WriterOptions {
  readonly client: RepositoryClient;
  readonly health: StoreHealth;
  readonly timeouts: LoopTimeouts;
  /** A commit is waited for so long, in milliseconds. */
  readonly timeoutMs: number;
  /** What takes longer is answered as if it were written. */
  readonly isPromising: boolean;
  readonly now: () => number;
  readonly versions: VersionBuilder;
  /** Its size or its place may have changed. */
  readonly written: (session: CachedSession) => void;
  /** A session that was to end with the beginning of another one, which is refused: it is as the repository has it. */
  readonly spared: (id: SessionId) => void;
  readonly trouble: StoreErrors;
  readonly tell: (text: string) => void;
}

const safe: Verdict = { kind: 'safe' };
const gone: Verdict = { kind: 'gone' };
const overtaken: Verdict = { kind: 'overtaken' };
/** After a lost connection the same write is sent again, in milliseconds. */
const againMs = 200;

/**
 * Brings commits to the repository: one write per session at a time, and what is committed meanwhile goes together in the next.
 * When somebody else has been quicker, changes of other attributes are made on top of theirs, and of the same ones refused.
 */
export class Writer {
  readonly #options: WriterOptions;
  #isStopped = false;

  constructor(options: WriterOptions) {
    this.#options = options;
  }

  /** Sends in this very step, unless a write is under way. */
  send(session: CachedSession): void {
    const { waiting } = session;
    if (waiting !== null && !waiting.isAwaited) this.#await(waiting, session.flight?.isPromised === true);
    if (session.flight === null) void this.#writeAll(session);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Makes what the repository has given the session here; null: there is none. What is older there than here, or missing, was
   * lost by it, by a restart or a change of masters, and is written anew. An end is never undone.
   */
  adopt(near: CachedSession | null, id: SessionId, name: string, stored: StoredVersion | null): CachedSession | null {
    const now = this.#options.now();
    if (near !== null && near.stored !== null) {
      const isBehind = stored !== null && (near.deleted || parseMark(stored.mark).version < near.mark.version);
      if (stored === null ? !near.deleted && now < near.endsAt : isBehind && !isEnded(stored)) {
        this.#restore(near, stored);
        return near;
      }
      if (stored?.mark === near.stored) {
        near.record.touchedAt = Math.max(near.record.touchedAt, stored.touchedAt ?? now);
        return near;
      }
      // Each version is made of the one before it: two with one number mean that the repository has forgotten the first.
      if (stored !== null && !isEnded(stored) && parseMark(stored.mark).version === near.mark.version)
        this.#options.trouble.lost('the repository had forgotten it, and somebody else has changed the session since');
    }
    if (stored === null) return null;
    // What was not noted yet when another node had it is granted.
    const graceMs = this.#options.client.usedEveryMs;
    const touchedAt = stored.touchedAt === undefined ? now : Math.min(now, stored.touchedAt + graceMs);
    const record = decodeRecord(id, stored, touchedAt);
    // So near its end every use is noted at once (expiry-refresher.ts).
    const isExact = record.lifeMs !== null && record.lifeMs <= 2 * graceMs;
    if (isExact && stored.touchedAt !== undefined) record.touchedAt = Math.min(now, stored.touchedAt);
    const session = near ?? new CachedSession(record, name);
    session.take(record, stored.mark);
    session.endsAt = this.#options.versions.endOf(session);
    return session;
  }

  #restore(session: CachedSession, stored: StoredVersion | null): void {
    session.next.written = () => this.#options.trouble.restored();
    session.stored = stored?.mark ?? null;
    session.next.isWhole = true;
    this.send(session);
  }

  /** Its requests wait so long, whatever becomes of it. */
  #await(unwritten: PendingChanges, isBlocked: boolean): void {
    const { timeouts, timeoutMs, isPromising, health } = this.#options;
    unwritten.isAwaited = true;
    if (isPromising && (health.isSilent || isBlocked)) this.#endWait(unwritten);
    else void unwritten.verdict.then(timeouts.start(timeoutMs, () => this.#endWait(unwritten)));
  }

  #endWait(unwritten: PendingChanges): void {
    const { isPromising } = this.#options;
    unwritten.isPromised = isPromising;
    unwritten.settle(isPromising ? safe : { kind: 'unknown', why: 'deadline' });
  }

  async #writeAll(session: CachedSession): Promise<void> {
    while (session.waiting !== null && !this.#isStopped) {
      const flight = session.waiting;
      session.flight = flight;
      session.waiting = null;
      const verdict = await this.#write(session, flight);
      session.flight = null;
      flight.settle(verdict);
      this.#options.written(session);
    }
  }

  async #write(session: CachedSession, flight: PendingChanges): Promise<Verdict> {
    const { client, health, versions } = this.#options;
    // After a merge the version here may be one that is written already.
    if (formatMark(session.mark) === session.stored) session.record.mark = versions.next(session.mark.version);
    let write = this.#writeOf(session, flight);
    let mayBeWritten = false;
    while (!this.#isStopped) {
      try {
        const made = await health.listen(client.write(session.id, write));
        if (made === 'too-large') return this.#refuseTooLarge(session, flight);
        const stored = made === 'done' ? null : await health.listen(client.load(session.id));
        // Or it was written before, its answer was lost, and somebody else has gone on from there.
        const isOutrun = made === 'conflict' && stored !== null && isIn(stored, flight);
        if (made === 'done' || isOutrun) {
          session.stored = write.mark;
          session.endsAt = write.endsAt;
          if (isOutrun) session.epoch = -1;
          flight.written();
          return safe;
        }
        const refusal = this.#merge(session, flight, stored);
        if (refusal !== null) return refusal;
        write = this.#writeOf(session, flight);
      } catch (error) {
        if (!(error instanceof Rejection)) mayBeWritten = true;
        else if (this.#options.isPromising) this.#serveFromMemory(session, flight);
        else return this.#reject(session, flight, mayBeWritten ? unknown : { kind: 'rejected', why: error.reason });
        // Sending the same version again is harmless.
        await new Promise((resolve) => setTimeout(resolve, againMs).unref());
      }
    }
    return { kind: 'unknown', why: 'deadline' };
  }

  #writeOf(session: CachedSession, flight: PendingChanges): VersionWrite {
    const { isWhole, bury } = flight;
    return {
      from: session.stored,
      mark: formatMark(session.mark),
      set: isWhole ? encodeRecord(session.record) : new Map(flight.set),
      remove: isWhole ? new Set() : new Set(flight.remove),
      isWhole,
      endsAt: this.#options.versions.endOf(session),
      touchedAt: session.record.touchedAt,
      bury,
    };
  }

  #serveFromMemory({ waiting }: CachedSession, flight: PendingChanges): void {
    this.#endWait(flight);
    if (waiting !== null) this.#endWait(waiting);
  }

  #refuseTooLarge(session: CachedSession, flight: PendingChanges): Verdict {
    this.#options.tell('a session is larger than the servers of the repository take: its change is refused');
    return this.#rollBack(session, flight, { kind: 'too-large' });
  }

  #reject(session: CachedSession, flight: PendingChanges, verdict: Verdict): Verdict {
    // Only lost data was being restored: the session can be read, and its next use tries again.
    if (flight.set.size === 0 && session.waiting === null) return this.#rollBack(session, flight, safe);
    const saved = new Set(flight.base.log.map(({ request }) => request));
    session.aborted ??= new Map();
    // `rejected` says that nothing was saved, which is untrue after an earlier commit.
    for (const request of session.running.keys()) session.aborted.set(request, saved.has(request) ? unknown : verdict);
    return this.#rollBack(session, flight, verdict);
  }

  /** Discards `flight` and all later commits. The next request compares the session with the repository. */
  #rollBack(session: CachedSession, flight: PendingChanges, verdict: Verdict): Verdict {
    const { base } = flight;
    for (const refused of [flight, session.waiting]) if (refused?.bury) this.#options.spared(refused.bury.id);
    discard(session, flight, verdict);
    session.epoch = -1;
    if (base.mark.version === 0) markDeleted(session.record);
    else session.take(workingRecord(base), formatMark(base.mark));
    return verdict;
  }

  /** Another version is there than the one that was changed here. Null: the change can be written on top of it. */
  #merge(session: CachedSession, flight: PendingChanges, stored: StoredVersion | null): Verdict | null {
    const isBehind = stored !== null && parseMark(stored.mark).version < versionOf(session.stored);
    if (stored === null || (isBehind && !isEnded(stored))) {
      session.stored = stored?.mark ?? null;
      flight.isWhole = true;
      return null;
    }
    const unwritten = session.waiting === null ? [flight] : [flight, session.waiting];
    const record = decodeRecord(session.id, stored, session.record.touchedAt);
    const isOvertaken = unwritten.some(({ before }) =>
      [...before].some(([name, value]) => !isSame(stored.fields.get(attributeField(name)), value)),
    );
    if (isEnded(stored) || (isOvertaken && !session.deleted)) {
      const verdict = isEnded(stored) ? gone : overtaken;
      if (unwritten.some(({ isPromised }) => isPromised)) {
        this.#options.trouble.lost(
          'it was made while the repository was silent, and somebody else has changed the same',
        );
      }
      session.take(record, stored.mark);
      discard(session, flight, verdict);
      return verdict;
    }
    const fields = new Map(stored.fields);
    for (const { set, remove } of unwritten) {
      for (const field of remove) fields.delete(field);
      for (const [field, value] of set) fields.set(field, value);
    }
    const isEnd = session.deleted;
    if (!isEnd)
      session.take(decodeRecord(session.id, { mark: stored.mark, fields }, session.record.touchedAt), stored.mark);
    session.stored = stored.mark;
    session.record.mark = this.#options.versions.next(parseMark(stored.mark).version);
    return null;
  }
}

/** Fails the commits behind `flight`, and the running requests whose changes are lost with them: those would commit nothing, and succeed. */
function discard(session: CachedSession, flight: PendingChanges, verdict: Verdict): void {
  for (const request of [...flight.carried, ...(session.waiting?.carried ?? [])]) {
    session.aborted ??= new Map();
    if (session.running.has(request) && !session.aborted.has(request)) session.aborted.set(request, verdict);
  }
  session.waiting?.settle(verdict);
  session.waiting = null;
}

const isSame = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : isSameEncoding(a, b);

/** Whether what is there is made of this write: the log has the requests of it. */
const isIn = ({ fields }: StoredVersion, { set }: PendingChanges): boolean => {
  const entries = [...set].filter(([field]) => isOfLog(field));
  return entries.length > 0 && entries.every(([field, entry]) => isSameEntry(fields.get(field), entry));
};

const versionOf = (mark: string | null): number => (mark === null ? 0 : parseMark(mark).version);

const isEnded = ({ fields }: StoredVersion): boolean => Buffer.from(fields.get('head') ?? []).includes('ended');
