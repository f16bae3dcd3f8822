import type { SecureContext } from 'node:tls';
import type { SetEntry, SwapRemoveSet } from '@limpet/core';
import type { ResponseHead } from '../http/response-head.ts';
import type { ConnectionPool } from './connection-pool.ts';
import type { AuthTarget } from './dedicated-connections.ts';
import type { RequestDispatcher } from './dispatch.ts';

/** How the certificate of the far side is verified: options of `tls.connect`. */
export interface TlsVerification {
  readonly rejectUnauthorized: boolean;
  /** Made once: to read all authorities again takes longer than the rest of a handshake. */
  readonly secureContext: SecureContext;
}

export interface PendingAttempt extends SetEntry {
  /** The node is proven dead, and nothing more will arrive from it. */
  upstreamDied(): void;
}

/** Where an upgrade goes, as http-proxy and Node's client take it. */
export interface UpgradeTarget {
  readonly protocol: 'http:' | 'https:';
  readonly host: string;
  readonly port?: number;
  readonly socketPath?: string;
  /** Null: plain HTTP. `servername` empty: the host is an address. */
  readonly tls: (TlsVerification & { readonly servername: string }) | null;
}

/**
 * Who gets an attempt: a worker, with which more is agreed on than HTTP, or a program that knows nothing of Limpet. What is
 * different between them stands here, so that there is one way to relay an answer.
 */
export interface UpstreamTarget {
  readonly connections: RequestDispatcher | ConnectionPool;
  /** Where a client that signs in its connection gets others than these. */
  readonly place: AuthTarget;
  readonly upgradeTarget: UpgradeTarget;
  /** The last lines of the head, each with its CRLF, after everything a client sent. */
  readonly lines: string;
  /** The rest of a long body stays with the client until the far side has said, by a 102, that it takes the request. */
  readonly admits: boolean;
  /** Takes note of a response's head, adjusts it for the client, and returns it. */
  read(head: ResponseHead): ResponseHead;
  /** Why this is no answer to the request: two readings, or bytes of another exchange on this connection. */
  explain(head: ResponseHead): string | null;
  /** The attempts that are told when it has died; null: its death is never proven. */
  readonly attempts: SwapRemoveSet<PendingAttempt> | null;
  /** Counts a tunnel there until the result is called. */
  openTunnel(): () => void;
}
