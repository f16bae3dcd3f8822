import { createServer } from 'node:http';
import { Duplex } from 'node:stream';
import type { ClientLimits } from '@limpet/config';
import type { PipelinedRequest } from './pipelining.ts';

/**
 * Limits the chunk extensions of a whole body. Node limits them only per chunk, so a body could consist of endless extensions
 * (CVE-2024-22019). Node reports only content, so extensions are estimated: bytes read from the socket, minus content, minus 20 bytes of
 * framing for each piece (a 16-digit size and two line ends). This misses up to 20 bytes for each shorter size and each further packet of a
 * chunk; a size line counts until its content arrives. The estimate is taken between turns of the event loop, except for the turns with the
 * head and the body's end. Newer versions of Node join the chunks of a packet. Each byte may then have been a chunk, so a body is refused
 * only above the limit plus 20 times its content.
 */
export function limitChunkExtensions(
  turn: PipelinedRequest,
  limits: () => Pick<ClientLimits, 'chunkExtensionBytes'>,
  refuse: () => void,
): void {
  const { request, body } = turn;
  if (request.headers['transfer-encoding'] === undefined) return;
  const { socket } = request;
  const count = new ChunkExtensionCounter();
  // Not sooner: Node lets other work run between two pieces of a packet, when the rest of it has come and has not been read.
  setImmediate(() => count.begin(socket.bytesRead, request.readableLength));
  let isDue = false;
  body.onPiece = (bytes) => {
    count.piece(bytes);
    if (isDue) return;
    isDue = true;
    setImmediate(() => {
      isDue = false;
      // Bytes after the body may be the next request, and bytes discarded after an early response are not counted.
      if (request.complete || request.destroyed || turn.down.isDiscarding) return;
      // Unread content would be mistaken for extensions.
      if (request.readableLength > 0 || socket.readableLength > 0) return;
      const { chunkExtensionBytes } = limits();
      if (chunkExtensionBytes === 0 || count.bytesAt(socket.bytesRead) <= chunkExtensionBytes) return;
      refuse();
    });
  };
}

/** Whether this Node joins the chunks of a packet, as v26.15 does. True until detected, because that is the lenient assumption. */
let areJoined = true;

/** Tests the parser with a synthetic request, and resolves with whether it joins chunks. A version check would miss backports. */
export function detectChunkJoining(): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer((request, response) => {
      request.once('data', ({ length }: Buffer) => {
        areJoined = length > 1;
        response.end();
        resolve(areJoined);
      });
    });
    const socket = new Duplex({ read() {}, write: (_, __, done) => done() });
    server.emit('connection', socket);
    socket.push('POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n1\r\ny\r\n0\r\n\r\n');
  });
}

/** HAProxy and others pad chunk sizes with zeros to a fixed width. */
const sizeDigits = 16;
/** One CRLF after the size, and one after the content. */
const lineEndsBytes = 4;

class ChunkExtensionCounter {
  /** The socket's `bytesRead` when counting began. */
  #startBytes = 0;
  /** Content that had come by then, and was not read yet. */
  #earlyBytes = 0;
  #hasBegun = false;
  #content = 0;
  #framing = 0;

  begin(bytesCome: number, unreadBytes: number): void {
    this.#startBytes = bytesCome;
    this.#earlyBytes = unreadBytes;
    this.#hasBegun = true;
  }

  piece(bytes: number): void {
    if (!this.#hasBegun) return;
    // No piece reaches from one packet into the next.
    if (this.#earlyBytes > 0) {
      this.#earlyBytes -= bytes;
      return;
    }
    this.#content += bytes;
    const chunks = areJoined ? bytes : 1;
    this.#framing += chunks * (sizeDigits + lineEndsBytes);
  }

  /** Estimated bytes of extensions, given the socket's `bytesRead`. */
  bytesAt(bytesCome: number): number {
    return bytesCome - this.#startBytes - this.#content - this.#framing;
  }
}
