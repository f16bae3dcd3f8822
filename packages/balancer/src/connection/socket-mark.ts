import type { Socket } from 'node:net';

type MarkedSocket = Socket & { [mark: symbol]: true | undefined };

/** Marks sockets with a property. A WeakSet of all connections is more work for the accept path and for the garbage collector. */
export class SocketMark {
  readonly #key = Symbol('limpet.mark');

  has(socket: Socket): boolean {
    return (socket as MarkedSocket)[this.#key] === true;
  }

  add(socket: Socket): void {
    (socket as MarkedSocket)[this.#key] = true;
  }
}
