import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';

const nothing = Buffer.alloc(0);
/** Saved before the app runs, because an agent would trace each call. */
const write = writeSync;

/**
 * Whether the balancer has closed this connection, as it does when its client leaves. Node runs a handler before it reads the end behind
 * the request, so after a long turn the app would work for clients that have gone. A write of no bytes fails on such a Unix socket.
 * Each request needs this system call: one that has waited in the backlog may be read in a turn that is short.
 */
export function isClosedByPeer(socket: Socket): boolean {
  const fd = (socket as Socket & { readonly _handle?: { readonly fd?: number } | null })._handle?.fd ?? -1;
  try {
    if (fd >= 0) write(fd, nothing);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPIPE';
  }
}
