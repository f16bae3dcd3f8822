import { Socket } from 'node:net';
import { joinChunks, type WriteChunk } from './heads.ts';
import { OutgoingFrames } from './outgoing-frames.ts';

/** A close frame with code 1001, "going away" (RFC 6455, 7.4.1), after which clients reconnect to another node. */
const goingAway = Buffer.from([0x88, 0x02, 0x03, 0xe9]);
/** How long a client has to reply to the close frame before it is disconnected. */
const closeMs = 2_000;

type WriteCallback = (error?: Error | null) => void;
type Writev = (this: Socket, chunks: WriteChunk[], done: WriteCallback) => void;
const { _write: nativeWrite } = Socket.prototype;
const nativeWritev = Socket.prototype._writev as Writev;

/**
 * Closes the open WebSockets during a drain or a stop, of which the app knows nothing. Limpet inserts a close frame between two of the app's frames.
 * The app's library takes the client's reply for a normal close, and ends the connection.
 */
export class WebSockets {
  readonly #open = new Set<WebSocketEnd>();
  readonly #waiting = new Set<() => void>();
  #isClosing = false;

  get size(): number {
    return this.#open.size;
  }

  /** Tracks `socket` after an upgrade request. `head` is the app's first write: a 101 or a refusal. */
  watch(socket: Socket, head: Buffer): void {
    if (!head.toString('latin1', 0, 12).endsWith(' 101')) {
      // The app may refuse and never close the connection. The socket has to be read to notice that the peer has closed it.
      socket.once('end', () => socket.end()).resume();
      return;
    }
    const end = new WebSocketEnd(socket, head);
    this.#open.add(end);
    // After the head, which the caller is about to write.
    if (this.#isClosing) setImmediate(() => end.goAway());
    socket.once('close', () => {
      this.#open.delete(end);
      if (this.#open.size > 0) return;
      for (const resolve of this.#waiting) resolve();
      this.#waiting.clear();
    });
  }

  /** Closes the WebSockets that are open now. Spreads that over `spreadMs`, so that clients do not all reconnect at once. */
  planCloses(spreadMs: number): void {
    const nowMs = performance.now();
    // The drain after a deploy finds sockets that have their time already.
    const ends = [...this.#open].filter(({ closesAtMs }) => closesAtMs > nowMs + spreadMs);
    for (const [i, end] of ends.entries()) end.planClose((spreadMs * i) / ends.length);
  }

  /** Takes `planCloses` back, unless `closeAll` waits for those closes. */
  cancelCloses(): void {
    if (!this.#isClosing) for (const end of this.#open) end.cancelClose();
  }

  /** Like `planCloses`, but also closes each new WebSocket at once. Resolves when all are closed. */
  async closeAll(spreadMs: number): Promise<void> {
    this.#isClosing = true;
    this.planCloses(spreadMs);
    if (this.#open.size > 0) await new Promise<void>((resolve) => this.#waiting.add(resolve));
  }

  /** New WebSockets stay open again, after `closeAll`. */
  acceptAgain(): void {
    this.#isClosing = false;
  }
}

class WebSocketEnd {
  closesAtMs = Number.POSITIVE_INFINITY;
  readonly #socket: Socket;
  readonly #frames = new OutgoingFrames();
  #closeTimer: NodeJS.Timeout | undefined;
  #isLeaving = false;
  /** Limpet's close frame has been sent, and no frame may follow it. */
  #isOver = false;

  constructor(socket: Socket, head: Buffer) {
    this.#socket = socket;
    this.#frames.feed(head);
    socket._write = (chunk, encoding, done) => this.#onWrite([{ chunk, encoding }], done);
    socket._writev = (chunks, done) => this.#onWrite(chunks as WriteChunk[], done);
  }

  planClose(afterMs: number): void {
    clearTimeout(this.#closeTimer);
    this.closesAtMs = performance.now() + afterMs;
    this.#closeTimer = setTimeout(() => this.goAway(), afterMs).unref();
  }

  cancelClose(): void {
    clearTimeout(this.#closeTimer);
    this.closesAtMs = Number.POSITIVE_INFINITY;
  }

  goAway(): void {
    if (this.#isLeaving || this.#socket.destroyed) return;
    this.#isLeaving = true;
    setTimeout(() => this.#socket.destroy(), closeMs);
    this.#tryClose();
  }

  #onWrite(chunks: WriteChunk[], done: WriteCallback): void {
    if (this.#isOver) {
      done();
      return;
    }
    this.#frames.feed(joinChunks(chunks));
    const [first] = chunks;
    const written: WriteCallback = (error) => {
      done(error);
      if (this.#isLeaving) this.#tryClose();
    };
    if (chunks.length === 1 && first !== undefined) {
      // Node aborts the process if a Buffer is written with a string encoding.
      const encoding = typeof first.chunk === 'string' ? first.encoding : ('buffer' as BufferEncoding);
      nativeWrite.call(this.#socket, first.chunk, encoding, written);
    } else nativeWritev.call(this.#socket, chunks, written);
  }

  /** Sends the close frame only at a frame boundary, and after the app's queued writes. */
  #tryClose(): void {
    if (this.#isOver || this.#frames.isClosed || !this.#frames.isBetween || this.#socket.writableLength > 0) return;
    this.#isOver = true;
    nativeWrite.call(this.#socket, goingAway, 'buffer' as BufferEncoding, () => {});
  }
}
