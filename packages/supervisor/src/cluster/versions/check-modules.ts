import type { NodeId } from '@limpet/core';
import type { ClusterWith } from '../context.ts';

/** How long a worker may take to check its modules. */
const moduleCheckMs = 5_000;

/** Asks the workers of these nodes whether a module that they have loaded has changed on disk. */
export function checkModules({ control }: ClusterWith<'control'>, nodes: readonly NodeId[]) {
  const peers = nodes.flatMap((node) => control.of('app', node));
  return Promise.all(peers.map((peer) => control.ask(peer, { kind: 'check-modules' }, moduleCheckMs)));
}
