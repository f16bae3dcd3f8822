// A response's bytes are compressed at once, so nothing waits in zlib, and it holds none of zlib's memory between two calls.
import { promisify } from 'node:util';
import { brotliCompress, brotliCompressSync, constants, crc32, deflateRawSync } from 'node:zlib';
import type { Coding } from './negotiation.ts';

/** A result that fits into one of zlib's buffers keeps all of it alive while a slow client reads. A longer one is copied to its exact size. */
const chunkSizeFor = (bytes: Buffer): number =>
  Math.min(constants.Z_MIN_CHUNK + (bytes.length >> 1), constants.Z_DEFAULT_CHUNK);

/** Node makes a stream for each call, which lives until the next full collection (see `detachClosed`). It must not keep its buffers alive. */
export function compressNow<Options>(
  compress: (bytes: Buffer, options: Options) => Buffer,
  bytes: Buffer,
  own: Options,
): Buffer {
  const result: unknown = compress(bytes, { ...own, chunkSize: chunkSizeFor(bytes), info: true });
  const { buffer, engine } = result as { buffer: Buffer; engine: { _outBuffer: unknown; _writeState: unknown } };
  engine._outBuffer = null;
  engine._writeState = null;
  return buffer;
}

/** As small as nginx's gzip in half its time. Quality 1 saves a twentieth of the bytes, and needs 1 MB for each call. */
const brotliParams = { [constants.BROTLI_PARAM_QUALITY]: 0 };
/** One above nginx's, which makes up for the short history of a piece. */
const gzipLevel = 2;

export function compressWhole(coding: Coding, body: Buffer): Buffer {
  if (coding === 'gzip') return new GzipEncoder().end(body);
  return compressNow(brotliCompressSync, body, { params: brotliParams });
}

/** `well` is a fifth smaller than nginx's gzip, in twice its time. `best` saves another tenth, in fifty times its time. */
const assetQualities = { well: 6, best: 10 };

/** Brotli for a file that is kept, made in the thread pool. The result has memory of its own, of exactly its size. */
export async function compressAsset(body: Buffer, quality: keyof typeof assetQualities): Promise<Buffer> {
  const params = { [constants.BROTLI_PARAM_QUALITY]: assetQualities[quality], [constants.BROTLI_PARAM_LGWIN]: 20 };
  const compressed = await promisify(brotliCompress)(body, { params });
  return Buffer.alloc(compressed.length, compressed);
}

const noBytes: Buffer = Buffer.alloc(0);
/** Deflate, without a name or a time, from an unknown system (RFC 1952 §2.3). */
const gzipHeader: Buffer = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff]);
/** A piece may refer to so many bytes before it. Lines of JSON shrink only by that, and zlib reads them again for each piece. */
const historyBytes = 8 * 1024;

/** One gzip stream, made of pieces that a client can decode as they arrive. */
export class GzipEncoder {
  #header = gzipHeader;
  /** The last bytes of the body so far, in memory of their own. */
  #history = noBytes;
  #checksum = 0;
  #length = 0;

  write(piece: Buffer): Buffer {
    const blocks = this.#deflate(piece, constants.Z_SYNC_FLUSH);
    const recent = piece.subarray(-historyBytes);
    const earlier = this.#history.subarray(Math.max(0, this.#history.length + recent.length - historyBytes));
    this.#history = Buffer.concat([earlier, recent]);
    return blocks;
  }

  end(piece: Buffer): Buffer {
    const blocks = this.#deflate(piece, constants.Z_FINISH);
    const trailer = Buffer.alloc(8);
    trailer.writeUInt32LE(this.#checksum, 0);
    trailer.writeUInt32LE(this.#length % 2 ** 32, 4);
    return Buffer.concat([blocks, trailer]);
  }

  /** A flush ends at a byte's border, so the blocks of separate calls make one deflate stream. */
  #deflate(piece: Buffer, finishFlush: number): Buffer {
    // For an empty buffer, which may have no address, zlib's crc32 returns 0 in place of the checksum so far.
    if (piece.length > 0) this.#checksum = crc32(piece, this.#checksum);
    this.#length += piece.length;
    const blocks = compressNow(deflateRawSync, piece, { level: gzipLevel, finishFlush, dictionary: this.#history });
    const header = this.#header;
    this.#header = noBytes;
    return header.length === 0 ? blocks : Buffer.concat([header, blocks]);
  }
}
