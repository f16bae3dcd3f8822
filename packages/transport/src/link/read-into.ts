import type { OnReadOpts } from 'node:net';

/** The most bytes read from a socket at once. */
const readBytes = 64 * 1024;
/** Chunks up to this size are copied. Larger ones are handed over with their buffer. */
const copiedBytes = 32 * 1024;
const received = Buffer.allocUnsafeSlow(readBytes);

/**
 * The `onread` option for `connect`, with one buffer for all sockets of this thread. Node would otherwise allocate one per read, which
 * takes longer than the read. The bytes are valid only until `take` returns.
 */
export const readInto = (take: (bytes: Buffer) => void): OnReadOpts => ({
  buffer: received,
  callback(bytes) {
    take(received.subarray(0, bytes));
    return true;
  },
});

/** Like `readInto`, but `take` may keep the chunks. */
export function readChunks(take: (chunk: Buffer) => void): OnReadOpts {
  let into = received;
  return {
    buffer: () => into,
    callback(bytes) {
      const chunk = into.subarray(0, bytes);
      if (bytes <= copiedBytes) take(Buffer.from(chunk));
      else {
        // More large chunks are likely, so the next read gets its own buffer. The shared buffer must never be handed over.
        const isShared = into === received;
        into = Buffer.allocUnsafeSlow(readBytes);
        take(isShared ? Buffer.from(chunk) : chunk);
      }
      return true;
    },
  };
}
