import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { type ClientLimits, type SetEntry, SwapRemoveSet } from '@limpet/core';
import { ReadProgress, type SendQueues } from '../connection/send-queues.ts';
import { bytesOf } from '../http/addresses.ts';
import type { BodySource } from '../http/upload.ts';
import { lastPipelined } from '../http1/pipelining.ts';
import { abortConnection } from '../http1/refusal.ts';
import { BodyRate } from '../limits/body-rate.ts';

/** The limits that a look enforces. */
export type SlowLimits = Pick<ClientLimits, 'firstByteMs' | 'bodyRate' | 'bodyGraceMs' | 'writeStallMs'>;

interface WatchedClient extends SetEntry {
  readonly socket: Socket;
  readonly sinceMs: number;
  hasSpoken: boolean;
  /** The body that is awaited, and how it comes. */
  body: BodySource | null;
  pace: BodyRate | null;
  /** When the kernel last took something of what waits for the client; null while nothing waits. */
  tookAtMs: number | null;
  taken: number;
  readonly taking: ReadProgress;
}

/**
 * Cuts off clients that hold what they do not use: silent connections, bodies that drip, answers that nobody reads. One
 * look at all connections now and then, and no timer for any of them. Heads are watched by Node's own parser.
 */
export class SlowClients {
  readonly #watched = new SwapRemoveSet<WatchedClient>();
  readonly #known = new WeakSet<Socket>();
  readonly #queues: SendQueues;
  readonly #slowBody: () => void;
  #lookedAtMs = Number.NaN;

  /** `slowBody`: called when a body has come too slowly. */
  constructor(queues: SendQueues, slowBody: () => void = () => {}) {
    this.#queues = queues;
    this.#slowBody = slowBody;
  }

  /** A connection that can be read from now on. One whose upgrade is not spoken comes again, as often as its client likes. */
  watch(socket: Socket, nowMs: number): void {
    if (this.#known.has(socket)) return;
    this.#known.add(socket);
    const watched: WatchedClient = {
      at: 0,
      socket,
      sinceMs: nowMs,
      hasSpoken: false,
      body: null,
      pace: null,
      tookAtMs: null,
      taken: 0,
      taking: new ReadProgress(socket, this.#queues),
    };
    this.#watched.enter(watched);
    socket.on('close', () => this.#watched.leave(watched));
  }

  get size(): number {
    return this.#watched.size;
  }

  look(limits: SlowLimits, nowMs: number): void {
    const passedMs = Number.isNaN(this.#lookedAtMs) ? 0 : nowMs - this.#lookedAtMs;
    this.#lookedAtMs = nowMs;
    for (const watched of [...this.#watched]) {
      if (isSilent(watched, limits, nowMs)) watched.socket.destroy();
      else if (isStalled(watched, limits, nowMs)) reset(watched.socket);
      else if (isDripping(watched, limits, passedMs)) {
        this.#slowBody();
        abortConnection(watched.socket, 'LIMPET_REQUEST_TIMEOUT');
      }
    }
  }
}

/** A new connection has sent nothing in time. Without an answer: a browser would take a 408 for that of its next request. */
function isSilent(watched: WatchedClient, { firstByteMs }: SlowLimits, nowMs: number): boolean {
  if (watched.hasSpoken) return false;
  watched.hasSpoken = bytesOf(watched.socket) > 0;
  return !watched.hasSpoken && nowMs - watched.sinceMs >= firstByteMs;
}

function isStalled(watched: WatchedClient, { writeStallMs }: SlowLimits, nowMs: number): boolean {
  const { socket } = watched;
  if (socket.writableLength === 0) {
    watched.tookAtMs = null;
    return false;
  }
  const taken = takenOf(socket);
  if (watched.tookAtMs === null || taken !== watched.taken) {
    watched.tookAtMs = nowMs;
    watched.taken = taken;
  }
  return watched.taking.isStalled(watched.tookAtMs, writeStallMs, nowMs);
}

/** Bytes that the kernel has taken. A large write is one for a stream, however much of it the client has read. */
function takenOf(socket: Socket): number {
  const handle = (socket as { _handle?: { readonly bytesWritten?: number; readonly writeQueueSize?: number } })._handle;
  if (handle?.bytesWritten === undefined || handle.writeQueueSize === undefined) {
    return socket.bytesWritten - socket.writableLength;
  }
  return handle.bytesWritten - handle.writeQueueSize;
}

/** The body that is awaited comes more slowly than it may, for longer than it has credit. */
function isDripping(watched: WatchedClient, limits: SlowLimits, passedMs: number): boolean {
  const turn = lastPipelined(watched.socket);
  if (turn === null || turn.body.isWhole || turn.down.isLingering) {
    watched.body = null;
    watched.pace = null;
    return false;
  }
  // We hold it back: for its turn, or for a worker that does not take it.
  if (turn.body.stream.readableFlowing !== true) return false;
  // Of what comes only the content counts: chunks of one byte behind thousands of extensions are as slow as they look.
  const { bytesRead } = turn.body;
  if (watched.pace === null || watched.body !== turn.body) {
    watched.body = turn.body;
    watched.pace = new BodyRate(bytesRead, limits);
    return false;
  }
  return watched.pace.isTooSlow(bytesRead, limits, passedMs);
}

/** What the kernel still holds for a client that does not read must go at once, not when it has given up sending it. */
function reset(socket: Socket): void {
  if (socket instanceof TLSSocket) socket.destroy();
  else socket.resetAndDestroy();
}
