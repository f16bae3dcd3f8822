import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { lingeringClose } from '../connection/lingering-close.ts';
import { ClientDownstream } from '../http/downstream.ts';

/** A client that asks for a WebSocket. Node's server has released its socket, so this class provides the response object. */
export class UpgradeClient {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  /** For any response but a 101. The connection closes after it. */
  readonly down: ClientDownstream;
  readonly #response: ServerResponse;
  #early: Buffer;
  readonly #answered: () => void;
  readonly #onDrain = (): void => void this.#response.emit('drain');

  /** `answered`: called when its response is with the kernel, or the connection is a tunnel or closed. */
  constructor(request: IncomingMessage, socket: Socket, early: Buffer, answered: () => void) {
    this.request = request;
    this.socket = socket;
    this.#early = early;
    this.#answered = answered;
    socket.once('close', answered);
    this.#response = new ServerResponse(request);
    this.down = new ClientDownstream(request, this.#response);
    this.down.isLast = true;
    this.#response.assignSocket(socket);
    socket.on('drain', this.#onDrain);
    this.#response.once('finish', () => {
      this.open();
      lingeringClose(socket);
    });
  }

  /** Returns the bytes that arrived with the head, only once: http-proxy puts them back into the socket. */
  takeEarly(): Buffer {
    const early = this.#early;
    this.#early = Buffer.alloc(0);
    return early;
  }

  /** The connection belongs to no response any more. */
  open(): void {
    this.socket.off('drain', this.#onDrain);
    this.#response.detachSocket(this.socket);
    this.socket.off('close', this.#answered);
    this.#answered();
  }
}
