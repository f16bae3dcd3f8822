import {
  applyCommit,
  bounds,
  dropResponse,
  emptyRecord,
  LimpetError,
  type RequestId,
  type RequestLogEntry,
  type SessionId,
  type WorkingRecord,
  workingRecord,
} from '@limpet/core';
import type { CommitInput, Engine, RecordedRequest, Sealer, SessionHandle, Verdict } from '../engine/engine.ts';
import { RecordHandle } from '../engine/record-handle.ts';
import { Seal, type SealedContents } from './seal.ts';

export interface SealedEngineOptions {
  /** The first key encrypts, and all keys decrypt. */
  readonly secrets: readonly Uint8Array[];
  readonly cookieName: string;
  readonly mint: (sibling: SessionId | null) => SessionId;
  readonly idleMs: number;
  readonly absoluteMs: number;
  /** Milliseconds since the epoch. */
  readonly now?: () => number;
}

/** Includes the cookie's name. Browsers drop cookies above 4,096 bytes, and some count the attributes too. */
const cookieCharactersMax = 3_900;
/** An unchanged session gets a new cookie after this share of its idle timeout. */
const staleShare = 1 / 20;

const safe: Verdict = { kind: 'safe' };
const gone: Verdict = { kind: 'gone' };
const noView = { term: 0, number: 0 } as const;

/** Exists only while requests run on the session. */
class SealedSession extends RecordHandle {
  /** The cookie values that contain a version of this session. */
  readonly texts = new Set<string>();
  /** The running requests. True once a request's cookie is sealed, after which its changes could not be saved. */
  readonly running = new Map<RequestId, boolean>();
  isChanged = false;
  sealedAt = 0;
}

function recordOf({ version, ...contents }: SealedContents): WorkingRecord {
  const mark = { version, view: noView, by: 'cookie' };
  return workingRecord({ ...contents, mark, deleted: false, log: [], kept: [] });
}

/**
 * Keeps sessions only in encrypted cookies, so any node can serve any request. A session cannot be revoked: a copied cookie stays valid
 * until it expires, even after its user has signed out.
 */
export class SealedEngine implements Engine {
  readonly sealer: Sealer = {
    seal: (held, request, isWanted) => this.#seal(held as SealedSession, request, isWanted),
  };
  readonly #options: SealedEngineOptions;
  readonly #cookies: Seal;
  readonly #now: () => number;
  /** Requests that come with the same cookie at the same time share its session. */
  readonly #byText = new Map<string, SealedSession>();
  /** The sessions with running requests. */
  readonly #live = new Set<SealedSession>();
  /** The session that `parse` has just decrypted, for the following `open`. */
  #arrived: SealedSession | null = null;

  constructor(options: SealedEngineOptions) {
    this.#options = options;
    this.#cookies = new Seal(options.secrets, options.cookieName);
    this.#now = options.now ?? Date.now;
  }

  mint(sibling: SessionId | null): SessionId {
    return this.#options.mint(sibling);
  }

  /** The id of the session in a sealed cookie. `open` gives that session when it is called next. */
  parse(text: string): SessionId | null {
    const known = this.#byText.get(text);
    const contents = known === undefined ? this.#cookies.open(text) : null;
    if (known !== undefined) this.#arrived = known;
    if (contents !== null) {
      this.#arrived = new SealedSession(recordOf(contents));
      this.#arrived.texts.add(text);
      this.#arrived.sealedAt = contents.touchedAt;
    }
    return known?.id ?? contents?.id ?? null;
  }

  open(id: SessionId, request: RequestId): SessionHandle | null {
    const session = this.#arrived;
    this.#arrived = null;
    if (session === null || session.id !== id || session.deleted || this.#isOver(session)) return null;
    for (const text of session.texts) this.#byText.set(text, session);
    this.#live.add(session);
    session.running.set(request, false);
    return session;
  }

  create(id: SessionId, request: RequestId): SessionHandle {
    const record = emptyRecord(id);
    record.createdAt = Math.floor(this.#now());
    record.expiresAt = record.createdAt + this.#options.absoluteMs;
    const session = new SealedSession(record);
    this.#live.add(session);
    session.running.set(request, false);
    return session;
  }

  commit(held: SessionHandle, request: RequestId, { keyed: _, carries, ...input }: CommitInput): Verdict {
    const session = held as SealedSession;
    const { record } = session;
    const at = Math.floor(this.#now());
    if (record.deleted || at >= record.expiresAt) return gone;
    const isEmpty = input.change.set.size === 0 && input.change.remove.length === 0;
    if (session.running.get(request) !== false && (!isEmpty || input.destroy))
      return { kind: 'unknown', why: 'handed-over' };
    const mark = { version: record.mark.version + 1, view: noView, by: 'cookie' };
    const ordinal = (record.log.get(request)?.commits ?? 0) + 1;
    const named = carries.map((carried) => carried.request);
    applyCommit(record, mark, { ...input, request, ordinal, carries: named, kept: [], create: null, at }, at, bounds);
    session.isChanged ||= !isEmpty;
    if (input.bury !== null) this.#bury(input.bury);
    return safe;
  }

  safe(): Verdict {
    return safe;
  }

  logged(held: SessionHandle, request: RequestId): RequestLogEntry | null {
    return (held as SealedSession).record.log.get(request) ?? null;
  }

  /** No request log is kept, so a retry is treated like one without a session. */
  recall(): RecordedRequest {
    return { entry: null, kept: null };
  }

  delivered(held: SessionHandle, request: RequestId): void {
    dropResponse((held as SealedSession).record, request);
  }

  touch(held: SessionHandle): void {
    (held as SealedSession).record.touchedAt = Math.floor(this.#now());
  }

  close(id: SessionId, request: RequestId): void {
    for (const session of this.#live) {
      if (session.id !== id || !session.running.delete(request) || session.running.size > 0) continue;
      this.#live.delete(session);
      for (const text of session.texts) this.#byText.delete(text);
    }
  }

  #idleMs({ lifeMs }: WorkingRecord): number {
    return lifeMs ?? this.#options.idleMs;
  }

  #isOver({ record }: SealedSession): boolean {
    const now = this.#now();
    return now >= record.expiresAt || now >= record.touchedAt + this.#idleMs(record);
  }

  /** Ends the session for the requests that run on it in this process. */
  #bury(id: SessionId): void {
    for (const { record } of this.#live) {
      if (record.id !== id) continue;
      record.deleted = true;
      record.attributes.clear();
    }
  }

  #seal(session: SealedSession, request: RequestId, isWanted: boolean): string | null {
    session.running.set(request, true);
    const { record, sealedAt } = session;
    const isStale = record.touchedAt - sealedAt > this.#idleMs(record) * staleShare;
    if (!isWanted && !session.isChanged && !isStale) return null;
    const { id, createdAt, expiresAt, touchedAt, attributes, mark } = record;
    const text = this.#cookies.seal({ id, version: mark.version, createdAt, expiresAt, touchedAt, attributes });
    const characters = text.length + this.#options.cookieName.length + 1;
    if (characters > cookieCharactersMax)
      throw new LimpetError('LIMPET_SEAL_TOO_LARGE', { characters, max: cookieCharactersMax });
    session.texts.add(text);
    this.#byText.set(text, session);
    session.sealedAt = touchedAt;
    session.isChanged = false;
    return text;
  }
}
