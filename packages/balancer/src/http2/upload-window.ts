import type { ServerHttp2Session, ServerHttp2Stream } from 'node:http2';
import { connectionWindowBytes, streamWindowBytes, uploadWindowsBytes } from '../limits/limits.ts';

/** What is left of `uploadWindowsBytes`, for all connections of a balancer. */
export class WindowBudget {
  leftBytes = uploadWindowsBytes;
}

/** A client that obeys the windows stays below this: the connection's grant, what was under way when they shrank, and each stream's least. */
const unreadBytesMax = 3 * connectionWindowBytes;

/**
 * Widens the flow-control window of one connection's streams while it has large uploads. A client sends one window in each round trip
 * (RFC 9113 §5.2.3), and the balancer must buffer as much if the app does not read. Node has only one setting for all streams of a
 * connection, and renews the connection's own window whether or not the bytes are read, so the uploads share one grant.
 */
export class UploadWindow {
  readonly #session: ServerHttp2Session;
  readonly #budget: WindowBudget;
  readonly #onExceeded: () => void;
  readonly #uploads = new Set<ServerHttp2Stream>();
  #grantedBytes = 0;
  #windowBytes = streamWindowBytes;
  /** The client has not acknowledged the last change. Node ends a session that has ten of them. */
  #isChanging = false;

  /** `onExceeded`: the client has not obeyed a smaller window. */
  constructor(session: ServerHttp2Session, budget: WindowBudget, onExceeded: () => void) {
    this.#session = session;
    this.#budget = budget;
    this.#onExceeded = onExceeded;
  }

  /** Call for each stream whose body may be larger than `streamWindowBytes`. */
  add(stream: ServerHttp2Stream): void {
    if (this.#uploads.size === 0) {
      // Only a part of what is left, so that the windows get smaller gradually when many clients upload.
      this.#grantedBytes = Math.min(connectionWindowBytes, Math.floor(this.#budget.leftBytes / 8));
      this.#budget.leftBytes -= this.#grantedBytes;
    }
    this.#uploads.add(stream);
    const { push } = stream;
    // No event tells of bytes that are buffered while the stream is paused.
    stream.push = (chunk) => {
      if (stream.readableLength > streamWindowBytes && this.#unreadBytes > unreadBytesMax) this.#onExceeded();
      return push.call(stream, chunk);
    };
    stream.once('end', () => this.#remove(stream)).once('close', () => this.#remove(stream));
    this.adjust();
  }

  #remove(stream: ServerHttp2Stream): void {
    if (!this.#uploads.delete(stream)) return;
    if (this.#uploads.size === 0) {
      this.#budget.leftBytes += this.#grantedBytes;
      this.#grantedBytes = 0;
    }
    this.adjust();
  }

  get #unreadBytes(): number {
    return [...this.#uploads].reduce((bytes, { readableLength }) => bytes + readableLength, 0);
  }

  /** Shares what is free of the grant among the uploads. Call periodically, too. */
  adjust(): void {
    if (this.#isChanging || this.#session.destroyed) return;
    const share = (this.#grantedBytes - this.#unreadBytes) / Math.max(1, this.#uploads.size);
    // Powers of two, so that the setting changes seldom.
    const bytes = 2 ** Math.floor(Math.log2(Math.max(streamWindowBytes, share)));
    if (bytes === this.#windowBytes) return;
    this.#windowBytes = bytes;
    this.#isChanging = true;
    this.#session.settings({ initialWindowSize: bytes }, () => {
      this.#isChanging = false;
      this.adjust();
    });
  }
}
