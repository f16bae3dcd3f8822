import type { ServerHttp2Session } from 'node:http2';
import type { TLSSocket } from 'node:tls';
import { isWriting } from '../connection/send-queues.ts';
import { stallCheckMs } from '../limits/limits.ts';

/**
 * Detects an HTTP/2 session that has ended silently. After a GOAWAY for a protocol error (RFC 9113 §5.4.1), Node 20 stops reading and
 * writing and emits no event, even when the client closes, so the connection would leak. The test is a PING: on such a session it stays
 * queued. The reply does not matter. Node 22 and later end the session themselves.
 */
export class Http2StallDetector {
  readonly #session: ServerHttp2Session;
  readonly #socket: TLSSocket;
  #stirredMs: number;
  #askAfterMs = stallCheckMs;
  /** Bytes written when the PING was queued; null: the last check queued none. */
  #askedAt: number | null = null;

  constructor(session: ServerHttp2Session, socket: TLSSocket, nowMs: number) {
    this.#session = session;
    this.#socket = socket;
    this.#stirredMs = nowMs;
  }

  /** A stream began or ended. */
  stir(nowMs: number): void {
    this.#stirredMs = nowMs;
    this.#askAfterMs = stallCheckMs;
  }

  /** Call periodically. The time before a PING doubles, so the detection delay is proportional to how long the connection was quiet. */
  isReached(nowMs: number): boolean {
    if (this.#session.destroyed || this.#session.closed) return false;
    // If anything has been written since, what is queued now is only waiting for the end of this turn.
    const isUnsent = this.#askedAt !== null && this.#askedAt === this.#socket.bytesWritten;
    // A PING that is queued behind data for a slow client proves nothing.
    const isStuck = isUnsent && (this.#session.state.outboundQueueSize ?? 0) > 0 && !isWriting(this.#socket);
    this.#askedAt = null;
    if (isStuck || nowMs - this.#stirredMs < this.#askAfterMs) return isStuck;
    this.#askAfterMs *= 2;
    if (this.#session.ping(() => {})) this.#askedAt = this.#socket.bytesWritten;
    return false;
  }
}
