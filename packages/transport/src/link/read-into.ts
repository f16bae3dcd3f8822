import type { OnReadOpts } from 'node:net';

/** The most bytes read from a socket at once. */
const readBytes = 64 * 1024;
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
