import { ByteRange } from '../bytes/byte-range.ts';

/** A piece of a response's body. A body that arrives whole with its head is a range of that read, and is copied only to be forwarded. */
export type BodyChunk = Buffer | ByteRange;

export const bufferOf = (chunk: BodyChunk): Buffer => (chunk instanceof ByteRange ? chunk.toBuffer() : chunk);
