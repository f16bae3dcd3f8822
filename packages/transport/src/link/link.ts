import type { Socket } from 'node:net';
import { join } from 'node:path';
import { LimpetError } from '@limpet/core';
import { encodeFrame, FrameReader } from './frame.ts';

/** Handlers are called from the event loop, never from within `send`, `dial` or `listen`. */
export interface LinkHandlers<In> {
  /** With `dial`, also called after each reconnect. No message of an earlier connection follows. */
  open?(): void;
  /** Messages in the order in which they were sent. */
  message(message: In): void;
  /** `error` is null if either side closed normally. The last messages sent may not have arrived. */
  close?(error: Error | null): void;
}

/** One end of a connection between two processes. Messages arrive complete and in order. */
export interface Link<_In, Out> {
  /**
   * Queues the message, to be written with all others of the same tick. Returns false if it was dropped: the link is not connected, or the
   * queue is full, which ends the connection. Throws if the message cannot be serialized, or LIMPET_FRAME_TOO_LARGE.
   */
  send(message: Out): boolean;
  /** Writes the queued messages now. */
  flush(): void;
  /** Closes the link permanently once the queue is written, waiting at most `lingerMs`. No further message is delivered. */
  close(): void;
  readonly connected: boolean;
  /** Bytes sent that the kernel has not taken yet. */
  readonly queuedBytes: number;
}

/**
 * The limit of the send queue. It trades memory against how long the peer may pause. A peer that is further behind counts as broken, and
 * both ends start over with a new connection.
 */
export const queuedBytesMax = 64 * 1024 * 1024;

export interface SendOptions {
  /** Default `queuedBytesMax`. */
  readonly queuedBytesMax?: number;
}

/** How long `close` waits for a peer that does not read. */
const lingerMs = 1000;

/** A link over one connected socket. */
export class SocketLink<In, Out> implements Link<In, Out> {
  readonly #socket: Socket;
  readonly #queuedBytesMax: number;
  #reader: FrameReader | null = null;
  /** Frames are batched, because a socket write costs more than encoding a frame. */
  #frames: Buffer[] = [];
  #frameBytes = 0;
  #closing = false;
  #ended = false;

  constructor(socket: Socket, { queuedBytesMax: queuedMax = queuedBytesMax }: SendOptions) {
    this.#socket = socket;
    this.#queuedBytesMax = queuedMax;
  }

  /** Starts delivering messages. Separate from the constructor, because a listener needs the link to create its handlers. */
  start(handlers: LinkHandlers<In>): void {
    // The cast is unchecked, because both ends are Limpet and the socket's folder is private (0700).
    const reader = new FrameReader((message) => handlers.message(message as In));
    this.#reader = reader;
    let failure: Error | null = null;
    this.#socket.on('error', (error) => {
      failure = error;
    });
    this.#socket.once('close', () => {
      this.#ended = true;
      if (failure === null && !this.#closing && reader.isInside) {
        failure = new LimpetError('LIMPET_FRAME_BROKEN', { what: 'the connection ended inside a frame' });
      }
      handlers.close?.(this.#closing ? null : failure);
    });
    handlers.open?.();
  }

  get connected(): boolean {
    return !this.#ended && !this.#closing && !this.#socket.destroyed;
  }

  get queuedBytes(): number {
    return this.#ended ? 0 : this.#socket.writableLength + this.#frameBytes;
  }

  send(message: Out): boolean {
    if (!this.connected || !this.#socket.writable) return false;
    const frame = encodeFrame(message);
    const bytes = this.queuedBytes + frame.length;
    if (bytes > this.#queuedBytesMax) {
      this.#abort(new LimpetError('LIMPET_LINK_OVERFLOW', { bytes, bytesMax: this.#queuedBytesMax }));
      return false;
    }
    if (this.#frames.length === 0) process.nextTick(flush, this);
    this.#frames.push(frame);
    this.#frameBytes += frame.length;
    return true;
  }

  flush(): void {
    const [first] = this.#frames;
    if (first === undefined) return;
    const bytes = this.#frames.length === 1 ? first : Buffer.concat(this.#frames, this.#frameBytes);
    this.#frames = [];
    this.#frameBytes = 0;
    if (this.#socket.writable) this.#socket.write(bytes);
  }

  close(): void {
    if (this.#closing || this.#ended) return;
    this.#closing = true;
    this.#reader?.stop();
    this.flush();
    const timer = setTimeout(() => this.#socket.destroy(), lingerMs);
    this.#socket.once('close', () => clearTimeout(timer));
    this.#socket.destroySoon();
  }

  /** Keeps no reference to `chunk`, so the caller may reuse it. */
  read(chunk: Buffer): void {
    const reader = this.#reader;
    if (reader === null) return;
    let handled = false;
    try {
      const broken = reader.feed(chunk);
      handled = true;
      if (broken !== null) this.#abort(broken);
    } finally {
      // The handler threw, and the rest of the chunk is lost. Close the stream in case the process survives.
      if (!handled) this.#abort(new LimpetError('LIMPET_FRAME_BROKEN', { what: 'its receiver failed' }));
    }
  }

  #abort(error: Error): void {
    this.#reader?.stop();
    this.#socket.destroy(error);
  }
}

const flush = (link: { flush(): void }): void => link.flush();

/** The kernel limits a socket path to 107 bytes. */
export const socketPathBytesMax = 100;

/** The path of `file` in `folder`. Throws LIMPET_SOCKET_PATH when it is too long. */
export function socketPath(folder: string, file: string): string {
  const path = join(folder, file);
  checkSocketPath(path);
  return path;
}

/** One of the sockets on which the worker at `address` (`n2.3`) gets requests. Every worker has the first, and no other name is longer. */
export const workerSocketPath = (folder: string, address: string, at = 0): string =>
  socketPath(folder, at === 0 ? `${address}.http` : `${address}.h${at}`);

export function checkSocketPath(path: string): void {
  // Bytes, not characters: a folder named in Greek has twice as many.
  const bytes = Buffer.byteLength(path);
  if (bytes > socketPathBytesMax) {
    throw new LimpetError('LIMPET_SOCKET_PATH', { path, bytes, bytesMax: socketPathBytesMax });
  }
}
