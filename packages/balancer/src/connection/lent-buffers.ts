// The one place where buffers are lent. A large piece of a body is copied from its read into lent buffers, which are written at once. No
// other code gets hold of one, so none can keep it beyond its return. A buffer that does not return is ordinary garbage.
import type { ServerResponse } from 'node:http';

export const lentBytes = 64 * 1024;
/** A shorter piece gets memory of its own, so that it does not hold a whole buffer while its client stalls. */
const lentBytesMin = 16 * 1024;
/** Further buffers that return are dropped. */
const freeMax = 128;
/** The free buffers are dropped when none has been lent for this long. */
const quietMs = 5_000;

/** A socket, a response of node:http, or a stream of HTTP/2. */
export interface ByteSink {
  readonly destroyed: boolean;
  write(bytes: Buffer, written?: (error?: Error | null) => void): boolean;
}

export class BufferLender {
  /** The last one is lent first, because it is still in the processor's cache. */
  #free: Buffer[] = [];
  #timer: NodeJS.Timeout | null = null;
  #hasLent = false;

  /** Writes a copy of the bytes, and returns what the last write returns. `onWritten` follows each write, of at most `writeBytes`. */
  write(sink: ByteSink, bytes: Buffer, onWritten?: () => void, writeBytes = lentBytes): boolean {
    let hasRoom = true;
    for (let from = 0; from < bytes.length; from += lentBytes) {
      const piece = bytes.subarray(from, from + lentBytes);
      const buffer = piece.length < lentBytesMin ? null : this.#take();
      const copy = buffer?.subarray(0, piece.copy(buffer)) ?? Buffer.from(piece);
      let at = 0;
      for (; at + writeBytes < copy.length; at += writeBytes) sink.write(copy.subarray(at, at + writeBytes), onWritten);
      hasRoom = sink.write(copy.subarray(at), (error) => {
        // Node also reports success for a write that was under way when its stream was destroyed.
        if (buffer !== null && !error && !sink.destroyed) this.giveBack(buffer);
        onWritten?.();
      });
    }
    return hasRoom;
  }

  /** `write` in one system call. False: wait for 'drain'. */
  writeResponse(response: ServerResponse, bytes: Buffer): boolean {
    const { socket } = response;
    socket?.cork();
    const hasRoom = this.write(response, bytes);
    socket?.uncork();
    return hasRoom || response.writableLength === 0;
  }

  #take(): Buffer {
    this.#hasLent = true;
    return this.#free.pop() ?? Buffer.allocUnsafeSlow(lentBytes);
  }

  /** Only `write` calls this. It is public so that a test can overwrite what returns. */
  giveBack(buffer: Buffer): void {
    if (this.#free.length < freeMax) this.#free.push(buffer);
    this.#timer ??= setTimeout(() => this.#dropIfQuiet(), quietMs).unref();
  }

  #dropIfQuiet(): void {
    if (this.#hasLent) this.#timer?.refresh();
    else {
      this.#free = [];
      this.#timer = null;
    }
    this.#hasLent = false;
  }
}

export const lender = new BufferLender();
