import { join } from 'node:path';
import { LimpetError } from '@limpet/core';

/** The kernel limits a socket path to 107 bytes. Node 20 silently truncates longer ones, so two paths could collide. */
export const socketPathBytesMax = 100;

/** The path of `file` in `folder`. Throws LIMPET_SOCKET_PATH when it is too long. */
export function socketPath(folder: string, file: string): string {
  const path = join(folder, file);
  checkSocketPath(path);
  return path;
}

export function checkSocketPath(path: string): void {
  // Bytes, not characters: a folder named in Greek has twice as many.
  const bytes = Buffer.byteLength(path);
  if (bytes > socketPathBytesMax) {
    throw new LimpetError('LIMPET_SOCKET_PATH', { path, bytes, bytesMax: socketPathBytesMax });
  }
}
