import { LimpetError } from '@limpet/core';

/** Throws LIMPET_WINDOWS there: processes are stopped by signals and share a port through inherited sockets. */
export function assertPlatform(platform: NodeJS.Platform): void {
  if (platform === 'win32') throw new LimpetError('LIMPET_WINDOWS');
}
