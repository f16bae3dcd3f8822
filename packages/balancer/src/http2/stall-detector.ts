import type { ServerHttp2Session } from 'node:http2';
import type { TLSSocket } from 'node:tls';
import { isWriting } from '../connection/send-queues.ts';
import { stallCheckMs } from '../limits/limits.ts';

/**
 * Notices an HTTP/2 connection that is over without anybody having been told. A client that breaks the protocol gets a GOAWAY
 * (RFC 9113 §5.4.1), and from then on Node 20 neither reads nor writes: no event comes, not even when the client closes, and
 * to hold places here would cost it nothing. What is to be sent then stays queued. So it is asked with a PING, which on every
 * other connection is on its way at once; whether it is answered does not matter. (Node 22 and later end the session themselves.)
 */
export class Http2StallDetector {
  readonly #session: ServerHttp2Session;
  readonly #socket: TLSSocket;
  #stirredMs: number;
  #askAfterMs = stallCheckMs;
  /** Bytes written when the PING was queued; null: none was at the last look. */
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

  /** To be looked at now and then. Asks after twice the time each time: it is noticed about as late as it came, never much later. */
  isReached(nowMs: number): boolean {
    if (this.#session.destroyed || this.#session.closed) return false;
    // If anything has been written since, what is queued now is only waiting for the end of this turn.
    const isUnsent = this.#askedAt !== null && this.#askedAt === this.#socket.bytesWritten;
    // Queued behind what the client has not taken yet, it says nothing.
    const isStuck = isUnsent && (this.#session.state.outboundQueueSize ?? 0) > 0 && !isWriting(this.#socket);
    this.#askedAt = null;
    if (isStuck || nowMs - this.#stirredMs < this.#askAfterMs) return isStuck;
    this.#askAfterMs *= 2;
    if (this.#session.ping(() => {})) this.#askedAt = this.#socket.bytesWritten;
    return false;
  }
}
