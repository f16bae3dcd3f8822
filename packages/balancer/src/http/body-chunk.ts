/**
 * A piece of a response's body. A small body that arrives with its head is a string with one character for each byte: V8 makes that in its young
 * generation, while a Buffer needs memory outside the heap.
 */
export type BodyChunk = Buffer | string;

/** Node writes a string of up to this length from the stack. */
export const textBytesMax = 16 * 1024;

export const bufferOf = (chunk: BodyChunk): Buffer =>
  typeof chunk === 'string' ? Buffer.from(chunk, 'latin1') : chunk;
