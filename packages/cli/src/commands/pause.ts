import { clientCommand, connect, printResult } from '@limpet/cli-base/line/command';
import { readNode } from '@limpet/cli-base/line/flag-values';
import { formatAge } from '@limpet/cli-base/terminal/units';
import { confirmMs, withoutBuddyMs } from '@limpet/core';
import type { DeathReport, NodeStatus, Status } from '@limpet/supervisor';

export const pause = clientCommand({
  name: 'pause',
  usage: 'pause <node> [--json]',
  summary: "suspends a node's process (SIGSTOP)",
  about:
    'Simulates a hung node. The node keeps its sessions until the supervisor detects the hang, kills it and restarts it. Until then, you can continue the node with `limpet resume`. The supervisor never kills the only node.',
  words: [1, 1],
  wordName: 'a node',
  examples: [['limpet pause n2', 'a node that hangs']],
  async run(call) {
    const node = readNode(call);
    const ask = await connect(call);
    const before = await ask('status', null);
    const message = formatPause(node, before);
    await ask('pause', { node });
    return printResult(call, { node, done: 'pause', message }, [message]);
  },
});

export interface PauseStatus extends Pick<Status, 'ring' | 'store'> {
  readonly nodes: readonly Pick<NodeStatus, 'id' | 'paused' | 'health' | 'incarnation'>[];
  readonly lastDeaths: readonly Pick<DeathReport, 'node' | 'incarnation' | 'at' | 'how'>[];
}

/** Says when the health monitor will kill the node. The status is that before the pause. */
export function formatPause(node: string, { nodes, ring, store }: PauseStatus): string {
  const paused = `${node} is paused`;
  const found = nodes.find(({ id }) => id === node);
  if (found?.paused) return `${paused} already`;
  if (found?.health === 'starting') return `${paused} during its start; it will be killed when --ready-timeout expires`;
  if (ring.every((id) => id === node))
    return `${paused}; it will not be killed, because no other node serves: requests wait for limpet resume ${node}`;
  if (nodes.some((other) => other.paused)) return `${paused}; no node is killed while several are paused`;
  const losesSessions = store === 'memory';
  const when = losesSessions
    ? `${formatAge(withoutBuddyMs)} and lose its sessions`
    : `${formatAge(confirmMs)} and restarted`;
  return `${paused}; it will be killed in about ${when}, unless you run limpet resume ${node}`;
}
