import { LimpetError } from '@limpet/core';

export const unknownNode = (node: string, names: readonly string[]): LimpetError =>
  new LimpetError('LIMPET_UNKNOWN_NODE', {
    node,
    nodes: names.length === 0 ? 'none, this cluster runs no app, its upstreams are external' : names.join(', '),
  });
