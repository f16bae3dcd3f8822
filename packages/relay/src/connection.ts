import { connect, type Socket } from 'node:net';
import { readBuffer } from '@limpet/balancer/responses';

/** Receives what happens on a connection to the command, while it has that connection. */
export interface ConnectionUser {
  onConnect(): void;
  /** So many bytes have been read into `readBuffer`. */
  onRead(length: number): void;
  onDrain(): void;
  /** `error`: null for an orderly close by the command. */
  onEnd(error: NodeJS.ErrnoException | null): void;
}

/** An idle connection may hold one of the command's threads. */
const idleMsMax = 1_000;

/** A connection to the command, which carries one request at a time. */
export class CommandConnection {
  readonly socket: Socket;
  /** Null while it is idle. */
  user: ConnectionUser | null;
  idleSinceMs = 0;
  /** A write has failed, so the command has reset the connection. */
  isReset = false;

  constructor(host: string, port: number, user: ConnectionUser) {
    this.user = user;
    const callback = (length: number): true => {
      if (this.user === null) this.socket.destroy();
      else this.user.onRead(length);
      return true;
    };
    // Half-open, because a command that has sent all may still read.
    const socket = connect({
      host,
      port,
      noDelay: true,
      allowHalfOpen: true,
      onread: { buffer: readBuffer, callback },
    });
    this.socket = socket;
    socket.on('connect', () => this.user?.onConnect());
    socket.on('drain', () => this.user?.onDrain());
    socket.on('end', () => (this.user === null ? socket.destroy() : this.user.onEnd(null)));
    socket.on('error', (error) => this.user?.onEnd(error));
  }

  /**
   * Call before a body is sent. A server that refuses an upload responds, and resets the connection. At the failed write Node would close the
   * socket, with that response unread.
   */
  readOnAfterReset(): void {
    const { socket } = this;
    const { _write: write, _writev: writev } = socket;
    const goOn = (done: () => void) => (error?: Error | null) => {
      if (error) this.isReset = true;
      done();
    };
    socket._write = (chunk, encoding, done) => write.call(socket, chunk, encoding, goOn(done));
    socket._writev = (chunks, done) => writev?.call(socket, chunks, goOn(done));
  }

  close(): void {
    this.user = null;
    this.socket.destroy();
  }

  /** Closes it when the command has all that was written. */
  closeSoon(): void {
    this.user = null;
    this.socket.destroySoon();
  }
}

/** The connections that wait for another request. The newest is used first, so that the others expire. */
export class IdleConnections {
  #idle: CommandConnection[] = [];
  #timer: NodeJS.Timeout | null = null;

  add(connection: CommandConnection): void {
    connection.user = null;
    connection.idleSinceMs = performance.now();
    this.#idle.push(connection);
    this.#timer ??= setTimeout(() => this.#expire(), idleMsMax).unref();
  }

  take(): CommandConnection | null {
    for (;;) {
      const connection = this.#idle.pop();
      if (!connection?.socket.destroyed) return connection ?? null;
    }
  }

  closeAll(): void {
    for (const connection of this.#idle.splice(0)) connection.close();
  }

  #expire(): void {
    const sinceMs = performance.now() - idleMsMax / 2;
    for (const connection of this.#idle) if (connection.idleSinceMs < sinceMs) connection.close();
    this.#idle = this.#idle.filter(({ socket }) => !socket.destroyed);
    this.#timer = this.#idle.length === 0 ? null : setTimeout(() => this.#expire(), idleMsMax / 2).unref();
  }
}
