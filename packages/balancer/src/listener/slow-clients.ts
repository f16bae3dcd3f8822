import type { Socket } from 'node:net';
import type { ClientLimits } from '@limpet/config';
import { type SetEntry, SwapRemoveSet } from '@limpet/core';
import { resetConnection } from '../connection/closing.ts';
import { guardEvents, runGuarded } from '../connection/exceptions.ts';
import { ReadProgress, type SendQueues } from '../connection/send-queues.ts';
import { bytesOf } from '../http/addresses.ts';
import type { WithResponseHeaders } from '../http/configured-headers.ts';
import type { BodySource } from '../http/request-body.ts';
import { BodyRate } from '../http/request-body.ts';
import { lastPipelined } from '../http1/pipelining.ts';
import { abortConnection } from '../http1/refusal.ts';
import { crowdedGraceMs, crowdedStallMs, shortageStallMs, stallMs } from '../limits/limits.ts';
import { SocketMark } from './limit-connections.ts';

export type SlowLimits = Pick<ClientLimits, 'firstByteMs' | 'bodyRate' | 'bodyGraceMs' | 'writeStallMs'>;

/** What a balancer is short of. `upstream-connections`: requests wait for one. */
export type Shortage = 'none' | 'memory' | 'connections' | 'upstream-connections';

/** The timeouts that apply now. They are shorter while slow clients hold something that others need. */
export function planTimeouts(limits: ClientLimits, shortage: Shortage): ClientLimits {
  const writeStallMs = limits.writeStallMs || (shortage === 'none' ? stallMs : shortageStallMs);
  if (shortage !== 'upstream-connections') return { ...limits, writeStallMs };
  return {
    ...limits,
    writeStallMs: Math.min(writeStallMs, crowdedStallMs),
    bodyGraceMs: Math.min(limits.bodyGraceMs, crowdedGraceMs),
  };
}

interface WatchedClient extends SetEntry {
  readonly socket: Socket;
  readonly sinceMs: number;
  hasSpoken: boolean;
  /** The body that is being received. */
  body: BodySource | null;
  rate: BodyRate | null;
  /** When the kernel last accepted data for the client; null while nothing is buffered. */
  acceptedAtMs: number | null;
  acceptedBytes: number;
  readonly progress: ReadProgress;
}

/**
 * Disconnects clients that send nothing, send a body too slowly or do not read their response. One periodic check replaces a timer per
 * connection. Node's server enforces the timeout for heads.
 */
export class SlowClients {
  readonly #watched = new SwapRemoveSet<WatchedClient>();
  readonly #known = new SocketMark();
  readonly #queues: SendQueues;
  readonly #onCut: (limit: 'bodyRate' | 'writeStallMs') => void;
  #checkedAtMs = Number.NaN;

  /** `onCut`: called with the limit that has ended a request. */
  constructor(queues: SendQueues, onCut: (limit: 'bodyRate' | 'writeStallMs') => void = () => {}) {
    this.#queues = queues;
    this.#onCut = onCut;
  }

  /** Idempotent, because a connection is emitted again after each ignored upgrade. */
  watch(socket: Socket, nowMs: number): void {
    if (this.#known.has(socket)) return;
    this.#known.add(socket);
    guardEvents(socket, socket);
    const watched: WatchedClient = {
      at: 0,
      socket,
      sinceMs: nowMs,
      hasSpoken: false,
      body: null,
      rate: null,
      acceptedAtMs: null,
      acceptedBytes: 0,
      progress: new ReadProgress(socket, this.#queues),
    };
    this.#watched.enter(watched);
    socket.on('close', () => this.#watched.leave(watched));
  }

  get size(): number {
    return this.#watched.size;
  }

  /** How many clients had data waiting for them at the last check. */
  get waiting(): number {
    return [...this.#watched].filter(({ acceptedAtMs }) => acceptedAtMs !== null).length;
  }

  /** Whether a client has sent nothing yet. */
  get hasSilent(): boolean {
    return [...this.#watched].some(({ socket, hasSpoken }) => !hasSpoken && bytesOf(socket) === 0);
  }

  checkTimeouts(limits: SlowLimits & WithResponseHeaders, nowMs: number): void {
    const passedMs = Number.isNaN(this.#checkedAtMs) ? 0 : nowMs - this.#checkedAtMs;
    this.#checkedAtMs = nowMs;
    for (const watched of [...this.#watched])
      runGuarded(watched.socket, () => this.#check(watched, limits, passedMs, nowMs));
  }

  #check(watched: WatchedClient, limits: SlowLimits & WithResponseHeaders, passedMs: number, nowMs: number): void {
    if (isSilent(watched, limits, nowMs)) watched.socket.destroy();
    else if (isStalled(watched, limits, nowMs)) {
      this.#onCut('writeStallMs');
      resetConnection(watched.socket);
    } else if (isDripping(watched, limits, passedMs)) {
      this.#onCut('bodyRate');
      abortConnection(watched.socket, 'LIMPET_REQUEST_TIMEOUT', { responseHeaders: limits.responseHeaders });
    }
  }
}

/** A new connection has sent nothing in time. It gets no response: a browser would take a 408 for that of its next request. */
function isSilent(watched: WatchedClient, { firstByteMs }: SlowLimits, nowMs: number): boolean {
  if (watched.hasSpoken) return false;
  watched.hasSpoken = bytesOf(watched.socket) > 0;
  return !watched.hasSpoken && nowMs - watched.sinceMs >= firstByteMs;
}

function isStalled(watched: WatchedClient, { writeStallMs }: SlowLimits, nowMs: number): boolean {
  const { socket } = watched;
  if (socket.writableLength === 0) {
    watched.acceptedAtMs = null;
    return false;
  }
  const acceptedBytes = acceptedBytesOf(socket);
  if (watched.acceptedAtMs === null || acceptedBytes !== watched.acceptedBytes) {
    watched.acceptedAtMs = nowMs;
    watched.acceptedBytes = acceptedBytes;
  }
  return watched.progress.isStalled(watched.acceptedAtMs, writeStallMs, nowMs);
}

/** Bytes that the kernel has accepted. Read from the handle, because the stream shows no progress within one large write. */
function acceptedBytesOf(socket: Socket): number {
  const handle = (socket as { _handle?: { readonly bytesWritten?: number; readonly writeQueueSize?: number } })._handle;
  if (handle?.bytesWritten === undefined || handle.writeQueueSize === undefined) {
    return socket.bytesWritten - socket.writableLength;
  }
  return handle.bytesWritten - handle.writeQueueSize;
}

/** Whether the request body has fallen below the minimum rate. */
function isDripping(watched: WatchedClient, limits: SlowLimits, passedMs: number): boolean {
  const turn = lastPipelined(watched.socket);
  if (turn === null || turn.body.isWhole || turn.down.isDiscarding) {
    watched.body = null;
    watched.rate = null;
    return false;
  }
  // The balancer has paused the body, for an earlier request or for a slow worker.
  if (turn.body.stream.readableFlowing !== true) return false;
  // Only content counts, so chunk extensions cannot make a slow body look fast.
  const { bytesRead } = turn.body;
  if (watched.rate === null || watched.body !== turn.body) {
    watched.body = turn.body;
    watched.rate = new BodyRate(bytesRead, limits);
    return false;
  }
  return watched.rate.isTooSlow(bytesRead, limits, passedMs);
}
