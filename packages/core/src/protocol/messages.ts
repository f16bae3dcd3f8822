import type { KeyName, NodeId, RequestId, SessionId } from '../base/ids.ts';
import type { PinTarget } from '../placement/pin-link.ts';
import type { SessionFamily } from '../placement/placement-rules.ts';
import type { Member, View, ViewNumber } from '../placement/view.ts';
import type { Pin } from '../upstreams/pin-table.ts';
import type { UpstreamReport, UpstreamState } from '../upstreams/pool.ts';
import type { LogStats, NodeCounters, ProcessUsage, UserLoad, WorkerCounters } from './counters.ts';
import type { HeavySession, HeldSession } from './session-limits.ts';
import type { Welcome } from './welcome.ts';

/** An attribute's value as the codec encoded it. It is never serialised again, so every reader of the log gets the same bytes. */
export type Encoded = Uint8Array;

/** Identifies one committed version. A version made by one incarnation in one view is unique, so equal marks mean equal records. */
export interface VersionStamp {
  readonly version: number;
  /** The view in which the primary committed it. */
  readonly view: ViewNumber;
  readonly by: string;
}

/** What a session's request log remembers of one request (P1, P2, P20). */
export interface RequestLogEntry {
  readonly request: RequestId;
  /** `committed`: its effect is in this record. `carried`: another request's commit published its unfinished changes (P16): never run again, never answered. */
  readonly state: 'committed' | 'carried';
  readonly version: number;
  /** How many commits this request has made: tells a repeated commit from the request's next one. 0 while only carried. */
  readonly commits: number;
  /** The whole response as the worker wrote it (head and body, at most 64 KiB), null when unknown or no longer needed. */
  readonly answer: Uint8Array | null;
  /** Milliseconds since the epoch on the committing machine; only for dropping old entries. */
  readonly at: number;
}

/** The answer of a request with an Idempotency-Key, kept for the key's life (P2). */
export interface StoredResponse {
  readonly key: KeyName;
  /** Of the request's method, target and body: the same key with another print is another request. */
  readonly print: string;
  readonly request: RequestId;
  /** As in the log. `carried`: never run again, never answered (P16). */
  readonly state: 'committed' | 'carried';
  /** As in the log; null: carried, or committed and the answer was not whole at its commit, is too large, or had to go. */
  readonly answer: Uint8Array | null;
  /** End of the key's life, milliseconds since the epoch. Never after the session's. */
  readonly until: number;
}

/** A whole session. */
export interface SessionRecord {
  readonly id: SessionId;
  readonly mark: VersionStamp;
  readonly attributes: ReadonlyMap<string, Encoded>;
  /** True for a tombstone: the session was destroyed and must not return (P13). */
  readonly deleted: boolean;
  /** Milliseconds since the epoch. */
  readonly createdAt: number;
  /** Absolute end of life, milliseconds since the epoch. */
  readonly expiresAt: number;
  /** Last use known here, milliseconds since the epoch: what the idle limit counts from (P14). */
  readonly touchedAt: number;
  readonly log: readonly RequestLogEntry[];
  readonly kept: readonly StoredResponse[];
}

/** Attributes set and removed by one commit. */
export interface Change {
  readonly set: ReadonlyMap<string, Encoded>;
  readonly remove: readonly string[];
}

/** One commit, without the place it takes in the record's history. */
export interface Commit {
  readonly request: RequestId;
  /** Which commit of this request it is, from 1. */
  readonly ordinal: number;
  readonly change: Change;
  readonly destroy: boolean;
  /** Running requests whose unfinished changes it carries (P16). */
  readonly carries: readonly RequestId[];
  readonly answer: Uint8Array | null;
  /** What is known under the request's key, if it has one, and under those of the requests it carries; with `bury` also those of the old id, which go on under the new one. */
  readonly kept: readonly StoredResponse[];
  /** Set when this commit is the first of a session. */
  readonly create: { readonly createdAt: number; readonly expiresAt: number } | null;
  /** `regenerate` and `renew`: the old id, buried in the same write (P15). Its placement bytes are the same. */
  readonly bury: SessionId | null;
  readonly at: number;
}

/** How a worker ended, told with the view that removes it. */
export interface Death {
  readonly node: NodeId;
  readonly incarnation: number;
  /**
   * `killed`: a signal from outside (SIGKILL, SIGTERM, …). `self`: uncaught error, exit, abort, out of memory (P21).
   * `unknown`: nobody was there to see it.
   */
  readonly cause: 'killed' | 'self' | 'unknown';
  /** `SIGKILL`, `exit 1`: for people. */
  readonly how: string;
  /** The requests that were running when it died of its own, where it could say so; null when it could not. */
  readonly running: readonly RequestId[] | null;
}

/** The kind of process at a control link. `app` is a worker; a holder keeps the listening socket open. */
export type ControlRole = 'app' | 'balancer' | 'holder' | 'command';

/** How a balancer starts a process that inherits the listening socket, for a supervisor that does not have it (P18). */
export interface SpawnSpec {
  readonly file: string;
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly env: { readonly [name: string]: string };
  /** The file its output is appended to. */
  readonly log: string;
}

/** Supervisor → worker or balancer. */
export type FromSupervisor =
  | Welcome
  /** Views in order, none skipped; the first message holds every view the receiver has not seen (at most 1,000), with the deaths each tells of. */
  | { readonly kind: 'views'; readonly views: readonly View[]; readonly deaths: readonly Death[] }
  /** Every member is done with this view. `whole`: every wanted node is in the ring or given up. */
  | { readonly kind: 'settled'; readonly view: ViewNumber; readonly whole: boolean }
  /** To a balancer: these members are suspect now, all others are not (P8). They get no new sessions. */
  | { readonly kind: 'suspects'; readonly members: readonly Pick<Member, 'id' | 'incarnation'>[] }
  /** To a balancer: all upstreams of all pools as they are now, at its greeting and whenever something of it changes. */
  | { readonly kind: 'upstreams'; readonly states: readonly UpstreamState[] }
  /** To a balancer: who belongs to which upstream, as others have learned it. */
  | { readonly kind: 'pins'; readonly pins: readonly Pin[] }
  /** Answers the greeting of a process that has the keys: `proof` shows that the supervisor has them, too (P17). */
  | { readonly kind: 'challenge'; readonly nonce: Uint8Array; readonly proof: Uint8Array }
  /** To a balancer: seal and open TLS session tickets with this from now on. */
  | { readonly kind: 'ticket-key'; readonly key: Uint8Array }
  /** To a balancer or a holder: start this program with the listening sockets as its descriptors 3 and up. */
  | { readonly kind: 'spawn'; readonly sequence: number; readonly program: SpawnSpec }
  /** To a balancer: send a probe for a placement whose primary was `node`, report when it is served. */
  | { readonly kind: 'probe'; readonly node: NodeId; readonly sequence: number }
  /** To a worker, before a full stop: write last uses to the session log and pending changes to the repository; answered by `flushed`. */
  | { readonly kind: 'flush' }
  /** To a worker: its `NODE_APP_INSTANCE` from now on. */
  | { readonly kind: 'instance'; readonly number: number }
  /** To a worker: its sockets were deleted and their folder has been made again; listen on new ones. */
  | { readonly kind: 'renew-sockets' }
  /** To a worker that waits for it: run the app's code. */
  | { readonly kind: 'run' }
  /** To a worker: name so many of the heaviest sessions here; answered by `heaviest`. */
  | { readonly kind: 'heaviest'; readonly sequence: number; readonly count: number }
  /** To a worker: show the session of this id or short hash; answered by `found`. */
  | { readonly kind: 'find'; readonly sequence: number; readonly name: string }
  /**
   * Finish what runs, for at most `graceMs`, then exit 0. A worker closes its WebSockets over `spreadMs` of it (P11), and
   * its app has `ownEndMs` more for an end of its own. `flushes`: it ends with a `flush`, because no other worker goes on.
   */
  | {
      readonly kind: 'stop';
      readonly graceMs: number;
      readonly spreadMs?: number;
      readonly ownEndMs?: number;
      readonly flushes?: boolean;
    }
  | { readonly kind: 'answer'; readonly sequence: number; readonly ok: boolean; readonly body: unknown };

/** Worker or balancer → supervisor. */
export type ToSupervisor =
  | {
      readonly kind: 'hello';
      readonly role: ControlRole;
      readonly name: string;
      readonly incarnation: number;
      readonly pid: number;
      /** The newest view it has: a supervisor may have died before that view was on disk. */
      readonly seen: View | null;
      /** The last view it was told is settled. */
      readonly settled: ViewNumber | null;
      /** Null while it has no keys: it has not been welcomed yet. */
      readonly nonce: Uint8Array | null;
      readonly version: string;
    }
  /** The answer to a challenge; null: the supervisor has other keys. */
  | { readonly kind: 'proof'; readonly proof: Uint8Array | null }
  /** What came of `spawn`; `pid` null: it could not be started, `why` says why. */
  | {
      readonly kind: 'spawned';
      readonly sequence: number;
      readonly pid: number | null;
      readonly why: string;
    }
  /** The app listens. `listening`: other ports of the app and where they went. */
  | { readonly kind: 'ready'; readonly notes: readonly string[] }
  /** Repeated while true: the worker has taken over every session that this view gives it. */
  | {
      readonly kind: 'done';
      readonly view: ViewNumber;
      /** Sessions that it has taken over from dead workers, by their address. */
      readonly took?: { readonly [address: string]: number };
    }
  | {
      readonly kind: 'stats';
      readonly view: ViewNumber | null;
      readonly primary: number;
      readonly buddy: number;
      /** Sessions whose primary it is and whose newest record is still in another worker's log. They are served meanwhile. */
      readonly unadopted: number;
      /** Absent where the store has no session log. */
      readonly log?: LogStats;
      readonly inFlight: number;
      readonly bytes: number;
      /** Sessions that users asked for, with an id once given out, and that no member held any more. */
      readonly unheld: number;
      /** What the whole process takes. */
      readonly use?: ProcessUsage;
      /** What it has counted since it began. */
      readonly work?: WorkerCounters;
    }
  /** Of a balancer, every second: what it takes, and what it has counted since it began. */
  | {
      readonly kind: 'traffic';
      readonly use: ProcessUsage;
      readonly nodes: readonly NodeCounters[];
      /** The busiest users, where that is asked for. */
      readonly users: readonly UserLoad[];
    }
  /** Of a balancer: what it has seen of upstreams. Each second, and at once when one of them does not let it connect. */
  | { readonly kind: 'upstream-reports'; readonly reports: readonly UpstreamReport[] }
  /** Of a balancer: who belongs to which upstream, as it has just learned it; all that it knows when it is welcomed. */
  | { readonly kind: 'pins'; readonly pins: readonly Pin[] }
  /** Of a worker's event loop, every `beatMs`. `inspected`: a debugger is open. */
  | { readonly kind: 'beat'; readonly inspected: boolean; readonly debuggerPort: number }
  | { readonly kind: 'heaviest'; readonly sequence: number; readonly sessions: readonly HeavySession[] }
  /** Null: it is not primary of such a session. */
  | { readonly kind: 'found'; readonly sequence: number; readonly session: HeldSession | null }
  /** `unsaved`: sessions with changes that the repository did not take; 0 and null when there are none. */
  | { readonly kind: 'flushed'; readonly unsaved: number; readonly why: string | null }
  /** A balancer saw a connection to this member end: look at it now (P7). */
  | { readonly kind: 'reset'; readonly node: NodeId; readonly incarnation: number }
  | { readonly kind: 'probed'; readonly sequence: number; readonly ok: boolean }
  /** Of a balancer: a user has followed a link that takes his sessions there (P22). */
  | { readonly kind: 'put'; readonly family: SessionFamily; readonly to: PinTarget }
  | { readonly kind: 'failed'; readonly code: string; readonly message: string }
  | { readonly kind: 'ask'; readonly sequence: number; readonly question: string; readonly body: unknown };
