import type {
  CarriedRequest,
  Change,
  Encoded,
  IdempotencyDigests,
  KeyName,
  RequestId,
  RequestLogEntry,
  SessionId,
  StoredResponse,
  StoreRejection,
  VersionStamp,
} from '@limpet/core';

/**
 * A session as its primary holds it: encoded attributes as last committed. One object per session and process, shared
 * by all requests of that session; `live` belongs to the session layer and holds the decoded values they share (P16).
 */
export interface SessionHandle {
  readonly id: SessionId;
  readonly mark: VersionStamp;
  readonly attributes: ReadonlyMap<string, Encoded>;
  /** Of all attributes, names included. */
  readonly bytes: number;
  readonly deleted: boolean;
  /** Milliseconds since the epoch. */
  readonly createdAt: number;
  readonly expiresAt: number;
  live: unknown;
}

/** How a commit, or the wait for one, ended. Only `safe` lets a response leave (P4). */
export type Verdict =
  | { readonly kind: 'safe' }
  /** Destroyed or regenerated meanwhile: 409 when the request had written (P16). */
  | { readonly kind: 'gone' }
  /** Somebody else has changed the same attributes, in a repository that several use: nothing of the request's is saved. */
  | { readonly kind: 'overtaken' }
  /** The repository has answered the write with an error: nothing of it was saved. */
  | { readonly kind: 'rejected'; readonly why: StoreRejection }
  /** The session would be heavier than it may be: the request has changed nothing. */
  | { readonly kind: 'too-large' }
  /** The commit would have begun a session, and the node has no room for another. Said at once. */
  | { readonly kind: 'full' }
  /** The session log could not take the change. Nothing was changed, and earlier commits stay. Never the result of a promise. */
  | { readonly kind: 'unwritable' }
  /** The session could not be loaded, in time, at this node or by this version of the app: nothing has run on it. */
  | { readonly kind: 'unloaded'; readonly why: 'deadline' | 'moved' | 'schema' }
  /** Cannot be known in time, or no longer ours to commit: 504 or 502 `unknown`. */
  | { readonly kind: 'unknown'; readonly why: 'deadline' | 'handed-over' }
  /** Another attempt of the same request has committed: its answer, when it is known (P2). */
  | { readonly kind: 'duplicate'; readonly answer: Uint8Array | null };

export const safe: Verdict = { kind: 'safe' };
export const gone: Verdict = { kind: 'gone' };
export const unwritable: Verdict = { kind: 'unwritable' };
export const unknown: Verdict = { kind: 'unknown', why: 'handed-over' };

/** What a client gets instead of an answer of the app. `refused`: nothing more is known than the status of the error. */
export type SessionRefusal =
  | Exclude<Verdict, { readonly kind: 'safe' }>
  | { readonly kind: 'refused'; readonly status: number };

export interface CommitInput {
  readonly change: Change;
  readonly destroy: boolean;
  readonly carries: readonly CarriedRequest[];
  readonly answer: Uint8Array | null;
  /** The request's Idempotency-Key: the answer is kept under it, and a second request with it commits nothing. */
  readonly keyed: IdempotencyDigests | null;
  /** The id buried by the same write: `regenerate`, `renew`. */
  readonly bury: SessionId | null;
}

/** What a session remembers of a request that has come again: under its id, and under its Idempotency-Key. */
export interface RecordedRequest {
  readonly entry: RequestLogEntry | null;
  readonly kept: StoredResponse | null;
}

/** Puts sessions into the hands of their clients. */
export interface Sealer {
  /**
   * What the cookie of this request's answer holds: the whole session as it is now, and nothing that the request changes later. Null:
   * the client has it already, unless it is wanted all the same. Throws LIMPET_SEAL_TOO_LARGE.
   */
  seal(held: SessionHandle, request: RequestId, isWanted: boolean): string | null;
}

/**
 * What the session layer needs of a store. One compliance suite tests the implementations: the session log of a worker, a repository,
 * and the memory of an app that runs alone.
 */
export interface Engine {
  /** Where the clients have the sessions themselves: `parse` then reads one out of its cookie, for the `open` that follows at once. */
  readonly sealer?: Sealer;
  /**
   * Somebody else may have changed the session, and its client may have seen that: the next `open` gives what is so by now, not what is in
   * memory here. Absent where nobody else can, or where every `open` asks anyway.
   */
  doubt?(id: SessionId): void;
  /** A new id whose home is this node; with `sibling`, one that keeps its placement (P15). */
  mint(sibling: SessionId | null): SessionId;
  /** The id spelled by `text` when its MAC is right, else null. */
  parse(text: string): SessionId | null;
  /**
   * The session, or null when there is none (unknown, expired or destroyed). Synchronous, unless it has to come from
   * a repository or is moving here, for which `waitMs` are waited at most. Rejects with LIMPET_DEADLINE, and with LIMPET_MOVED when another
   * node serves it; never throws. `request` counts as running here until `close`.
   */
  open(id: SessionId, request: RequestId, waitMs?: number): SessionHandle | null | Promise<SessionHandle | null>;
  /** A new session, not committed yet: nobody else sees it before its first commit. */
  create(id: SessionId, request: RequestId): SessionHandle;
  /**
   * Makes one version out of `input` in this very step; the verdict comes when it is safe. An empty change still logs the
   * request. A running request may commit several times; `duplicate` is for a request the log knew before it was opened,
   * and for one whose key another request has committed under.
   * `held.attributes` holds the change, by the same byte arrays, when this returns, unless it returned any other
   * verdict than `safe`.
   */
  commit(held: SessionHandle, request: RequestId, input: CommitInput): Verdict | Promise<Verdict>;
  /** Resolves once everything committed so far on `held` is safe: what gates a read. */
  safe(held: SessionHandle, request: RequestId): Verdict | Promise<Verdict>;
  /** What the session's log remembers of the request, asked before a retried handler runs. */
  logged(held: SessionHandle, request: RequestId): RequestLogEntry | null;
  /**
   * The same, and what is kept under the key, for an id that may have ended: `open` finds no buried or destroyed session, and
   * yet a retry of the request that ended it has its answer there (P15).
   */
  recall(id: SessionId, request: RequestId, key: KeyName | null): RecordedRequest | Promise<RecordedRequest>;
  /** The kernel has accepted the last byte of the answer: it need not be kept (P2). */
  delivered(held: SessionHandle, request: RequestId): void;
  /** Extends the idle limit. */
  touch(held: SessionHandle): void;
  /** The request no longer runs here. */
  close(id: SessionId, request: RequestId): void;
}
