import { createServer, type Server, type Socket } from 'node:net';
import { internalHeaders } from '@limpet/core';

const idPattern = new RegExp(`${internalHeaders.request}: \\S+`);

/** Takes the place of a worker in the warm-up. It responds to each request with 200, until it hangs. */
export class StandIn implements Disposable {
  readonly #server: Server;
  readonly #sockets: Socket[] = [];
  #isHanging = false;

  constructor(path: string, onError: (error: Error) => void) {
    this.#server = createServer({ pauseOnConnect: true }, (socket) => this.#accept(socket));
    this.#server.on('error', onError).listen(path);
  }

  /** As in a dying worker, some requests are still read and others stay unread. The balancer retries them in different ways. */
  hang(): void {
    this.#isHanging = true;
  }

  /** Closes all sockets, as the kernel does at a death. */
  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(socket: Socket): void {
    this.#sockets.push(socket.on('error', () => {}));
    if (!this.#isHanging)
      socket.on('data', (bytes: Buffer) => this.#respond(socket, bytes.toString('latin1'))).resume();
  }

  #respond(socket: Socket, request: string): void {
    if (this.#isHanging) return;
    if (request.includes(`${internalHeaders.admit}: `)) socket.write('HTTP/1.1 102 Processing\r\n\r\n');
    socket.write(`HTTP/1.1 200 OK\r\n${idPattern.exec(request)?.[0]}\r\ncontent-length: 2\r\n\r\nok`);
  }
}
