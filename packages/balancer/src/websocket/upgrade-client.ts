import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { lingeringClose } from '../connection/lingering-close.ts';
import { ClientDownstream } from '../http/downstream.ts';

/** A client that asks for a WebSocket: its connection, on which Node's server has given up, and the ways to answer it. */
export class UpgradeClient {
  readonly request: IncomingMessage;
  readonly socket: Socket;
  /** Any answer but a 101: framed like every other one, and the last of its connection. Nobody reads what follows. */
  readonly down: ClientDownstream;
  readonly #response: ServerResponse;
  #early: Buffer;
  readonly #answered: () => void;
  readonly #onDrain = (): void => void this.#response.emit('drain');

  /** `answered`: called when its answer is with the kernel, or the connection is a tunnel or closed. */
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

  /** The bytes that came in one piece with the head. Once: whoever takes them puts them back into the socket. */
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
