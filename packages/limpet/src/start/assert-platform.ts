import { LimpetError } from '@limpet/core';

/** Limpet needs signals and inherited sockets, so this throws LIMPET_WINDOWS on Windows. */
export function assertPlatform(platform: NodeJS.Platform): void {
  if (platform === 'win32') throw new LimpetError('LIMPET_WINDOWS');
}
