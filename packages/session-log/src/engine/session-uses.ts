import { idleTimeoutAttribute, isEvictable, touch, touchEveryMs, touchGraceMs } from '@limpet/core';
import { quietTurnMs } from '@limpet/system';
import { evictionClassOf } from '../files/record-head.ts';
import { cachedPerTurn } from './background-limits.ts';
import type { LogEngineOptions } from './engine-options.ts';
import type { LiveSession, LiveSessions } from './live-sessions.ts';
import type { SessionWriter } from './session-writer.ts';

/** The turns of a quiet cluster come too seldom to keep a session with a shorter idle limit alive while a request runs on it. */
const shortLifeMs = 4 * quietTurnMs;

/** Records when sessions are used, on which their expiry and the order of eviction depend. Most uses reach the log in batches. */
export class SessionUses {
  readonly #options: LogEngineOptions;
  readonly #live: LiveSessions;
  readonly #writer: SessionWriter;
  #usesLoggedAtMs = 0;
  /** The cached sessions whose uses the current batch has yet to log. */
  #unchecked: LiveSession[] = [];
  /** The last use of any session. */
  usedAtMs = 0;
  /** Sessions with a short idle limit on which requests may run. */
  readonly #shortLived = new Set<LiveSession>();

  constructor(options: LogEngineOptions, live: LiveSessions, writer: SessionWriter) {
    this.#options = options;
    this.#live = live;
    this.#writer = writer;
  }

  /**
   * Records a use. It is logged with the next batch, or at once if the logged use is older than the grace period, so that the next
   * primary's grace period covers any use lost in a crash.
   */
  use(session: LiveSession): void {
    const { record } = session;
    if (record.deleted || record.mark.version === 0) return;
    const lifeMs = record.lifeMs ?? this.#options.idleMs;
    if (lifeMs < shortLifeMs) {
      this.#shortLived.add(session);
      this.#options.pace.markActive();
    }
    touch(record, this.#options.now());
    this.usedAtMs = record.touchedAt;
    session.graceMs = 0;
    const unloggedMs = record.touchedAt - session.loggedUseAt;
    // By now other workers may have dropped the session from their indexes, and only a whole record restores it.
    if (unloggedMs > lifeMs) session.needsWholeWrite = true;
    this.#writer.writeWholeIfNeeded(session);
    if (unloggedMs > touchGraceMs(this.#options)) this.#writer.logUses([session]);
  }

  /** A request has presented the session's id. This keeps the order of eviction current. */
  returned(session: LiveSession): void {
    const { id, touchedAt, attributes } = session.record;
    if (!session.hasReturned) this.#logFirstReturn(session);
    if (isEvictable(attributes.get(idleTimeoutAttribute))) this.#options.log.touch(id, touchedAt);
  }

  /** It is written at once, and also to a full log: after a crash the user would pass for a crawler. */
  #logFirstReturn(session: LiveSession): void {
    const { log } = this.#options;
    const { id, touchedAt } = session.record;
    const entry = log.find(id);
    if (entry === null) return;
    session.hasReturned = true;
    if (entry.hasReturned || evictionClassOf(entry) === null) return;
    log.touch(id, touchedAt);
    // A reader ignores the use of a session that it does not know yet, so the use must not be in another log than the session.
    if (session.needsWholeWrite) this.#writer.writeWholeIfNeeded(session, 'reserve');
    else log.write([{ kind: 'touches', sessions: [[id, touchedAt]] }], 'reserve');
  }

  /** In every turn: logs the uses when that is due, a slice at a time. True when the next slice should follow soon. */
  tick(): boolean {
    const now = this.#options.now();
    for (const session of this.#shortLived) if (session.running.length === 0) this.#shortLived.delete(session);
    if (this.#shortLived.size > 0) this.#options.pace.markActive();
    if (this.#unchecked.length === 0) {
      if (now - this.#usesLoggedAtMs < touchEveryMs(this.#options)) return false;
      this.#usesLoggedAtMs = now;
      this.#unchecked = [...this.#live];
    }
    // Some may have been evicted, or have moved away, since the batch began.
    const slice = this.#unchecked.splice(-cachedPerTurn).filter((one) => this.#live.peek(one.record.id) === one);
    // A request that runs for longer than the idle limit uses its session all the time.
    for (const session of slice) {
      const { touchedAt, lifeMs } = session.record;
      if (session.running.length > 0 && now - touchedAt > (lifeMs ?? this.#options.idleMs) / 2) this.use(session);
    }
    this.#writer.logUses(slice);
    return this.#unchecked.length > 0;
  }
}
