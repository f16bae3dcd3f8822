import { createServer } from 'node:http';
import { Duplex } from 'node:stream';
import type { ClientLimits } from '@limpet/core';
import type { PipelinedRequest } from './pipelining.ts';
import { abortConnection } from './refusal.ts';

/**
 * Bounds the extensions of a body in chunks, over all its chunks: Node's parser bounds those of one, so that a body could be
 * made of little else and have no end (CVE-2024-22019).
 *
 * The parser hands on the content alone, in pieces that never reach from one chunk into the next, or from one packet. How many bytes
 * have come is known of the connection; what is neither content nor the longest sizes and the line ends that its pieces can
 * have had is extensions. So this is exact for chunks that come in one packet each with a size of 16 digits, and misses up to 20
 * bytes for each shorter size and each further packet of a chunk; a size whose content has not come counts until it has. It is known between
 * two turns of the loop, when the parser has read all that has come: not of the turn that the head came in, nor of the
 * one with the end of the body.
 *
 * Newer versions of Node join the chunks of a packet: each byte can then have been one of its own, and a body is refused only for more
 * extensions than the limit and 20 times its content.
 */
export function limitChunkExtensions(
  turn: PipelinedRequest,
  limits: () => Pick<ClientLimits, 'chunkExtensionBytes'>,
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
      // What comes behind the end may be another request, and what is thrown away behind an early answer is not counted.
      if (request.complete || request.destroyed || turn.down.isLingering) return;
      // Content that has not been counted, or what the parser has still to read.
      if (request.readableLength > 0 || socket.readableLength > 0) return;
      const { chunkExtensionBytes } = limits();
      if (chunkExtensionBytes > 0 && count.bytesAt(socket.bytesRead) > chunkExtensionBytes)
        abortConnection(socket, 'LIMPET_CHUNK_EXTENSIONS');
    });
  };
}

/** Whether this Node joins the chunks of a packet, as v26.15 does. Until that is known nobody is refused for it. */
let areJoined = true;
export const joinsChunks = (): boolean => areJoined;

/** Asks Node's parser by a request that nobody sent: a later version of an older line may do the same. */
export function detectChunkJoining(): void {
  const server = createServer((request, response) => {
    request.once('data', ({ length }: Buffer) => {
      areJoined = length > 1;
      response.end();
    });
  });
  const socket = new Duplex({ read() {}, write: (_, __, done) => done() });
  server.emit('connection', socket);
  socket.push('POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n1\r\ny\r\n0\r\n\r\n');
}

/** What a size may be written with: HAProxy and others put zeros in front, to know beforehand how long it is. */
const sizeDigits = 16;
/** Behind a size, and behind the content of its chunk. */
const lineEndsBytes = 4;

class ChunkExtensionCounter {
  /** What had come of the connection before anything is counted. */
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

  /** Bytes of extensions, when so many have come of the connection. */
  bytesAt(bytesCome: number): number {
    return bytesCome - this.#startBytes - this.#content - this.#framing;
  }
}
