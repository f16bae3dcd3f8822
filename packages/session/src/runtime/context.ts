import type { IncomingMessage } from 'node:http';
import type { Encoded, IdempotencyDigests, RequestId, SessionId } from '@limpet/core';
import type { SizeLimits } from '../codec/size-limits.ts';
import type { Engine, SessionHandle, SessionRefusal, Verdict } from '../engine/engine.ts';

/** The session layer's part in one request: asked to commit at every commit point. */
export interface Participant {
  /**
   * Commits what the request has touched and differs (P16), and resolves when all of it, read or written, may be shown.
   * `response`: the whole response when it is complete and small enough for the log, else null.
   */
  reach(response: Uint8Array | null): Verdict | Promise<Verdict>;
  /** The last byte was accepted by the connection. */
  delivered(): void;
  /**
   * The response is over, whatever became of it: commits what is left so that its id is in the log. `over` is called when the
   * handler is done as well, at once or later.
   */
  end(over: () => void): void;
  /** The session as the request sees it now, null while there is none. */
  held(): SessionHandle | null;
  /** Name of the session cookie, also where the app's own session layer writes it. */
  readonly cookieName?: string;
}

/** Where a session lives, for an app that shows it to its users. */
export interface SessionLocation {
  /** The node that answers for it. */
  readonly node: string | null;
  /** The node that takes over after a crash, null when there is none. */
  readonly buddy: string | null;
  readonly version: number;
  /** Of the encoded attributes. */
  readonly bytes: number;
}

/** One request in a worker, made by admission in front of the app and found again by `session()`. */
export interface WorkerRequestContext {
  readonly request: RequestId;
  /** The id the balancer verified, null when the request carries none. */
  readonly session: SessionId | null;
  /** Its Idempotency-Key, null without one. */
  readonly keyed: IdempotencyDigests | null;
  /**
   * Milliseconds that Limpet may still let it wait, for a view, its session and its commits together, until its head is
   * out. Whoever has let it wait takes that off.
   */
  waitLeftMs: number;
  /** Set by `session()`; a request without a participant is never held. */
  participant: Participant | null;
  /** Its response is over, or its connection: no session is given to it any more, the engine counts it as closed. */
  isOver: boolean;
  /** Answers without the app, unless its answer has ended: what it still writes goes nowhere. */
  readonly refuse?: (refusal: SessionRefusal | Promise<SessionRefusal>) => void;
}

/** What another node's app has sent. */
export type PeerListener = (message: unknown) => void;

/** Messages between the apps of a cluster's nodes: at most once, in order from each sender. */
export interface Peers {
  /** Other nodes that a message would reach now. */
  readonly connected: number;
  /** To every other node. Lost where a node is not connected, or reads too slowly. */
  send(topic: string, message: unknown): void;
  /** One listener for each topic. */
  receive(topic: string, listener: PeerListener): void;
}

/**
 * Where the worker's runtime and the app's own copy of limpet meet: `globalThis[Symbol.for('limpet.runtime')]`.
 * `contract` changes when either side could misunderstand the other.
 */
export interface Runtime {
  readonly contract: 1;
  readonly version: string;
  /** The file it was loaded from, named when two copies meet. */
  readonly path: string;
  readonly node: string | null;
  readonly engine: Engine;
  readonly cookieName: string;
  readonly headerName: string | null;
  /** Whether the session cookie is sent over TLS only; `auto` when absent. */
  readonly secureCookie?: boolean | 'auto';
  /** Ends all sessions that have this value under this name, on every node; resolves with their number when each end is safe. */
  endAll(attribute: string, value: Encoded): Promise<number>;
  /** How heavy a session may be; `sessionLimitsDefault` when absent. */
  readonly sizeLimits?: SizeLimits;
  /** The app has asked for Limpet's sessions. Absent in a runtime that does not want to know. */
  readonly noteSessions?: () => void;
  /** Null for a request that did not come through admission. */
  contextOf(req: IncomingMessage): WorkerRequestContext | null;
  readonly peers: Peers;
  /** The sessions that this node answers for. */
  ids(): Iterable<SessionId>;
  /** Where the session of this request lives, null without one. */
  placement(req: IncomingMessage): SessionLocation | null;
  /** Milliseconds since the node last died, null when no death of it is known here. */
  diedAgoMs(node: string): number | null;
}

export const runtimeSymbol: unique symbol = Symbol.for('limpet.runtime') as never;
