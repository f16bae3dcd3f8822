import { LimpetError, parseNodeId } from '@limpet/core';
import type { Status, UpstreamStatus } from '@limpet/supervisor';
import { findRunDir, type Invocation } from './command.ts';

/** The node or upstream that the first argument names: `n1`, `shop`, `shop/n1`. */
export async function readTarget(call: Invocation): Promise<string> {
  const [word = ''] = call.words;
  if (parseNodeId(word) !== null) return word;
  // Only the running cluster knows the names of its upstreams.
  const { askCluster } = await import('@limpet/supervisor');
  const status = (await askCluster(await findRunDir(call), 'status', null)) as Status;
  if (findUpstream(status, word) !== null) return word;
  const names = status.pools.flatMap(({ name: pool, upstreams }) => upstreams.map(({ name }) => `${pool}/${name}`));
  const others = names.length === 0 ? '' : `, and upstreams ${names.join(', ')}`;
  throw new LimpetError('LIMPET_USAGE', { problem: `"${word}" is not a node: nodes are called n1, n2, …${others}` });
}

/** Returns null for an unknown name or a node's name: nodes take precedence, as in the supervisor. */
export function findUpstream({ nodes, pools }: Pick<Status, 'nodes' | 'pools'>, target: string): UpstreamStatus | null {
  if (nodes.some(({ id }) => id === target)) return null;
  for (const { name: pool, upstreams } of pools) {
    const found = upstreams.find(({ name }) => name === target || `${pool}/${name}` === target);
    if (found !== undefined) return found;
  }
  return null;
}
