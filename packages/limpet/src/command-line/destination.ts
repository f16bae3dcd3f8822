import { LimpetError, type PinTarget, parseNodeId } from '@limpet/core';
import type { Invocation } from './command.ts';

/** Parses `--to`: `n5` is a node, `shop/b` an upstream or version of a pool, `home` the default placement, anything else a version. */
export function readDestination(call: Invocation): PinTarget {
  const written = call.flags.get('--to')?.[0];
  if (written === undefined) {
    throw new LimpetError('LIMPET_USAGE', { problem: '--to is missing: a node (n5), a version (v2), or home' });
  }
  if (written === 'home') return { kind: 'home' };
  if (parseNodeId(written) !== null) return { kind: 'node', name: written };
  return { kind: written.includes('/') ? 'upstream' : 'version', name: written };
}
