import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { MessageBuffer } from '../bytes/message-buffer.ts';

export interface SentListener {
  /** The kernel has all that was written, or the socket has failed. */
  allSent(): void;
}

/** Node does not document it. Negative where it has none, as on Windows. */
function descriptorOf(socket: Socket): number {
  const fd = (socket as { _handle?: { readonly fd?: unknown } | null })._handle?.fd;
  return typeof fd === 'number' ? fd : -1;
}

/**
 * Writes to a socket, and tells when the kernel has everything. While nothing is queued, a message goes to the socket's descriptor, which
 * saves the stream's bookkeeping and a native object for each write.
 */
export class SocketWriter {
  readonly socket: Socket;
  /** A plain write usually completes at once, and a callback would cost a tick. A TLS write completes later, so it gets one. */
  readonly #isTls: boolean;
  /** Writes with a callback that have not completed. */
  #writes = 0;
  #listener: SentListener | null = null;
  /** Negative: everything goes through the socket's stream. */
  #fd: number;

  /** `socket`: connected. */
  constructor(socket: Socket) {
    this.socket = socket;
    this.#isTls = socket instanceof TLSSocket;
    this.#fd = this.#isTls ? -1 : descriptorOf(socket);
  }

  /** From now on `socket.bytesWritten` counts every write. */
  useStreamOnly(): void {
    this.#fd = -1;
  }

  /** False: wait for the socket's 'drain', here and below. */
  write(bytes: Buffer): boolean {
    return this.socket.write(bytes, this.#callback());
  }

  send(message: MessageBuffer): boolean {
    const { socket } = this;
    // The descriptor of a destroyed socket may already be another client's.
    const isDirect = this.#fd >= 0 && socket.writable && socket.writableLength === 0;
    return (isDirect && message.tryWrite(this.#fd)) || message.writeTo(socket, this.#callback());
  }

  /** Calls the listener once, at once if nothing is left to send. It replaces an earlier one that still waits. */
  whenSent(listener: SentListener): void {
    if (this.socket.writableLength === 0 || this.socket.destroyed) {
      this.#listener = null;
      listener.allSent();
      return;
    }
    this.#listener = listener;
    if (this.#isTls && this.#writes > 0) return;
    this.#writes += 1;
    this.socket.write('', this.#written);
  }

  #callback(): (() => void) | undefined {
    if (!this.#isTls) return undefined;
    this.#writes += 1;
    return this.#written;
  }

  readonly #written = (): void => {
    this.#writes -= 1;
    const listener = this.#listener;
    if (this.#writes > 0 || listener === null) return;
    this.#listener = null;
    listener.allSent();
  };
}
