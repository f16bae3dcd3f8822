import {
  applyChange,
  type CommitInput,
  type KeyName,
  LimpetError,
  type RecordedRequest,
  type RequestId,
  refill,
  type SessionId,
  WorkingRecord,
} from '@limpet/core';
import { type Engine, randomRequestId, type SessionHandle, safe, type Verdict } from '@limpet/session';
import { LogEngine } from '@limpet/session-log';
import type { PrimaryCalls } from './primary-calls.ts';

export interface ClusterEngineOptions {
  readonly engine: Engine;
  readonly calls: PrimaryCalls;
  readonly absoluteMs: number;
  /** Called for a session that a repository does not have. Resolves with true if it may have it now. */
  readonly moveIn?: (id: SessionId) => Promise<boolean>;
}

/** A copy of a session that another worker serves. */
class RemoteSession extends WorkingRecord {}

/**
 * An engine that serves every session of the cluster: its own directly, the others through their primaries. Its caller makes one call at a
 * time on each session, `open` is no use of a session, and no commit replaces one.
 */
export class ClusterEngine implements Engine {
  readonly #options: ClusterEngineOptions;
  readonly #local: Engine;
  /** Null with a repository, where every worker can read and write every session itself. */
  readonly #log: LogEngine | null;
  readonly now: Engine['now'];

  constructor(options: ClusterEngineOptions) {
    this.#options = options;
    this.#local = options.engine;
    this.now = options.engine.now;
    this.#log = options.engine instanceof LogEngine ? options.engine : null;
  }

  doubt(id: SessionId): void {
    this.#local.doubt?.(id);
  }

  mint(sibling: SessionId | null): SessionId {
    return this.#local.mint(sibling !== null && this.#options.calls.isPrimary(sibling) ? sibling : null);
  }

  parse(sid: string): SessionId | null {
    return this.#local.parse(sid);
  }

  open(...args: Parameters<Engine['open']>): ReturnType<Engine['open']> {
    const [id, request, waitMs] = args;
    const openRemote = async (): Promise<SessionHandle | null> => {
      // If the session has just moved, its new primary waits for the requests that have it open here.
      this.#local.close(id, request);
      const copy = await this.#options.calls.read(id, waitMs);
      return copy && refill(new RemoteSession(id), { ...copy, log: [], kept: [] });
    };
    if (!this.#isLocal(id)) return openRemote();
    // The session has moved away and back, and the request begins again with its newest version.
    if (this.#log?.isHandedOver(id, request)) this.#local.close(id, request);
    const handle = this.#local.open(...args);
    if (!(handle instanceof Promise)) return handle;
    const { moveIn } = this.#options;
    if (moveIn !== undefined)
      return handle.then(async (found) => found ?? ((await moveIn(id)) ? this.#local.open(...args) : null));
    return handle.catch((error: unknown) => {
      if (error instanceof LimpetError && error.code === 'LIMPET_MOVED') return openRemote();
      throw error;
    });
  }

  create(id: SessionId, request: RequestId): SessionHandle {
    return this.#isLocal(id) ? this.#local.create(id, request, this.#options.absoluteMs) : new RemoteSession(id);
  }

  commit(handle: SessionHandle, request: RequestId, input: CommitInput): Verdict | Promise<Verdict> {
    const { id, mark } = handle;
    if (this.#isCurrent(handle)) return this.#local.commit(handle, request, input);
    if (!(handle instanceof RemoteSession)) this.#local.close(id, request);
    const { change, destroy, isFollowing } = input;
    if (isFollowing && !destroy && change.set.size + change.remove.length === 0) return safe;
    const absoluteMs = mark.version === 0 ? this.#options.absoluteMs : null;
    // The primary would take a second commit with the request's id for one of another attempt.
    const own = isFollowing
      ? { request: randomRequestId(), input: { ...input, answer: null, keyed: null } }
      : { request, input };
    return this.#options.calls.commit({ id, ...own, absoluteMs }).then((verdict) => {
      if (verdict.kind !== 'safe' || !(handle instanceof WorkingRecord)) return verdict;
      // The request's next change builds on this one.
      applyChange(handle, change);
      handle.mark = { ...mark, version: mark.version + 1 };
      handle.deleted ||= destroy;
      handle.touchedAt = (this.now ?? Date.now)();
      return verdict;
    });
  }

  safe(handle: SessionHandle, request: RequestId): Verdict | Promise<Verdict> {
    return handle instanceof RemoteSession ? safe : this.#local.safe(handle, request);
  }

  findRequest(id: SessionId, request: RequestId, key: KeyName | null): RecordedRequest | Promise<RecordedRequest> {
    return this.#local.findRequest(id, request, key);
  }

  delivered(handle: SessionHandle, request: RequestId): void {
    if (!(handle instanceof RemoteSession)) this.#local.delivered(handle, request);
  }

  touch(handle: SessionHandle): void {
    if (this.#isCurrent(handle)) this.#local.touch(handle);
    else this.#options.calls.touch(handle.id);
  }

  /** The primary of any other session has recorded it when it made the copy. */
  returned(handle: SessionHandle): void {
    if (this.#isCurrent(handle)) this.#local.returned?.(handle);
  }

  close(id: SessionId, request: RequestId): void {
    this.#local.close(id, request);
  }

  #isLocal(id: SessionId): boolean {
    return this.#log?.isPrimary(id) ?? true;
  }

  /**
   * False for a copy, which includes a session that has moved since it was opened. Its changes go to the primary, which adds them to the
   * newest version. That holds even if the session has come back, because another worker may have changed it meanwhile.
   */
  #isCurrent(handle: SessionHandle): boolean {
    return !(handle instanceof RemoteSession) && this.#isLocal(handle.id) && (this.#log?.isCurrent(handle) ?? true);
  }
}
