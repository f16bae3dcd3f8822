import type { OnReadOpts } from 'node:net';

/** All that the kernel has for a socket at most, at a time. */
const readBytes = 64 * 1024;
/** Larger pieces are given away as they lie, smaller ones copied. */
const copiedBytes = 32 * 1024;
const received = Buffer.allocUnsafeSlow(readBytes);

/**
 * For `connect`: has a socket read into memory that all sockets of this thread share. To make some for each read, as Node does otherwise, takes
 * longer than the read. `take` gets bytes that are gone when it returns.
 */
export const readInto = (take: (bytes: Buffer) => void): OnReadOpts => ({
  buffer: received,
  callback(bytes) {
    take(received.subarray(0, bytes));
    return true;
  },
});

/** The same for whoever keeps what he gets: `take` is given pieces that are his. */
export function readPieces(take: (piece: Buffer) => void): OnReadOpts {
  let into = received;
  return {
    buffer: () => into,
    callback(bytes) {
      const piece = into.subarray(0, bytes);
      if (bytes <= copiedBytes) take(Buffer.from(piece));
      else {
        // More of this kind will come. What all share is nobody's to give.
        const isShared = into === received;
        into = Buffer.allocUnsafeSlow(readBytes);
        take(isShared ? Buffer.from(piece) : piece);
      }
      return true;
    },
  };
}
