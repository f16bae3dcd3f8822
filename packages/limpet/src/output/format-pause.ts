import { confirmMs, withoutBuddyMs } from '@limpet/core';
import type { DeathReport, NodeStatus, Status } from '@limpet/supervisor';
import { ago, formatAge } from '../terminal/format-ago.ts';

interface PauseStatus extends Pick<Status, 'ring' | 'store' | 'copies'> {
  readonly nodes: readonly Pick<NodeStatus, 'id' | 'paused' | 'health' | 'incarnation'>[];
  readonly lastDeaths: readonly Pick<DeathReport, 'node' | 'incarnation' | 'at' | 'how'>[];
}

/** Says when the health monitor will kill the node. The status is that before the pause. */
export function formatPause(node: string, { nodes, ring, store, copies }: PauseStatus): string {
  const paused = `${node} is paused`;
  const found = nodes.find(({ id }) => id === node);
  if (found?.paused) return `${paused} already`;
  if (found?.health === 'starting') return `${paused} during its start; it will be killed when --ready-timeout expires`;
  if (ring.every((id) => id === node))
    return `${paused}; it will not be killed, because no other node serves: requests wait for limpet resume ${node}`;
  if (nodes.some((other) => other.paused)) return `${paused}; no node is killed while several are paused`;
  const losesSessions = copies === 1 && (store === 'buddy' || store === 'memory');
  const when = losesSessions
    ? `${formatAge(withoutBuddyMs)} and lose its sessions`
    : `${formatAge(confirmMs)} and restarted`;
  return `${paused}; it will be killed in about ${when}, unless you run limpet resume ${node}`;
}

/** The status is that before the resume. */
export function formatResume(node: string, { nodes, lastDeaths }: PauseStatus): string {
  const found = nodes.find(({ id }) => id === node);
  // A suspect node may have been stopped by a signal from elsewhere.
  if (found === undefined || found.paused || found.health === 'suspect') return `${node} is resumed`;
  const ended = found.health === 'dead' ? found.incarnation : found.incarnation - 1;
  const death = lastDeaths.find((one) => one.node === node && one.incarnation === ended);
  if (death === undefined) return `${node} is not paused`;
  const since = found.health === 'alive' ? ' and was restarted' : '';
  return `${node} is not paused: it died ${ago(death.at)} (${death.how})${since}`;
}
