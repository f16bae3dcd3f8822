import type { Headroom, NodeStatus, Snapshot, Status } from '@limpet/supervisor';
import { countOf, formatShare, listOf } from '../style/format.ts';

export type NodeAction = 'kill' | 'pause' | 'resume' | 'drain' | 'undrain' | 'restart';

/** The text of a confirmation dialog. */
export interface ActionPreview {
  readonly title: string;
  readonly says: readonly string[];
  readonly warning: string | null;
}

/** Above this CPU share, a surviving node has no headroom for a load peak. */
export const fullShare = 0.85;

/** Whether sessions end when their node dies. */
export const losesSessions = ({ store, copies }: Status): boolean =>
  store === 'memory' || (store === 'buddy' && copies === 1);

export function previewAction(action: NodeAction, id: string, snapshot: Snapshot): ActionPreview {
  const node = snapshot.status.nodes.find((one) => one.id === id);
  const title = `${action[0]?.toUpperCase()}${action.slice(1)} ${id}?`;
  if (node === undefined) return { title, says: [`${id} is not there any more.`], warning: null };
  const successors = successorsOf(id, snapshot);
  return { title, says: saysOf(action, node, successors), warning: warningOf(action, node, snapshot) };
}

type Successors = readonly { readonly node: string; readonly sessions: number }[];

const successorsOf = (id: string, { pairs }: Snapshot): Successors =>
  pairs
    .filter(({ primary, sessions }) => primary === id && sessions > 0)
    .map(({ buddy, sessions }) => ({ node: buddy, sessions }))
    .sort((a, b) => a.node.localeCompare(b.node, 'en', { numeric: true }));

function saysOf(action: NodeAction, { id, sessions }: NodeStatus, successors: Successors): readonly string[] {
  const held = `${id} serves ${countOf(sessions.primary, 'session')}.`;
  const names = listOf(successors.map(({ node }) => node));
  const shares = listOf(successors.map(({ sessions: share }) => String(share)));
  const take = successors.length === 1 ? 'takes them over' : `take over about ${shares} of them`;
  const goOn = successors.length === 0 ? 'They have no buddy.' : `${names} ${take}.`;
  switch (action) {
    case 'kill':
      return [`${held} ${goOn}`, `A new ${id} starts at once and gets its users back.`];
    case 'pause':
      return [
        `${id} stops where it stands (SIGSTOP), and its users wait.`,
        `Unless you resume it, it counts as dead after about three seconds and is killed. ${goOn}`,
      ];
    case 'drain':
      return [
        `${held} They are handed over to the others while everything goes on.`,
        `Then ${id} finishes its requests, ends, and stays down until you undrain it.`,
      ];
    case 'restart':
      return [`${held} They are handed over, a new process starts, and they come back. No request is lost.`];
    case 'undrain':
      return [`${id} starts, takes over its share of the sessions, and serves again.`];
    case 'resume':
      return [`${id} goes on where it stood.`];
  }
}

function warningOf(action: NodeAction, node: NodeStatus, { status, headroom }: Snapshot): string | null {
  if (action === 'undrain' || action === 'resume') return null;
  if (losesSessions(status) && node.sessions.primary > 0 && (action === 'kill' || action === 'pause')) {
    return `${countOf(node.sessions.primary, 'session')} would be lost: there is no buddy.`;
  }
  if (status.ring.length === 1 && status.ring[0] === node.id) return 'It is the only node that serves.';
  const fullest = fullestOf(headroom.find(({ dies }) => dies === node.id));
  return fullest !== null && fullest.cpu > fullShare
    ? `${fullest.node} would then need ${formatShare(fullest.cpu)} of its processor core.`
    : null;
}

/** The surviving node with the highest predicted CPU load. */
export function fullestOf(headroom: Headroom | undefined): { readonly node: string; readonly cpu: number } | null {
  const loads = Object.entries(headroom?.survivors ?? {}).sort(([, a], [, b]) => b.cpu - a.cpu);
  return loads[0] === undefined ? null : { node: loads[0][0], cpu: loads[0][1].cpu };
}

export function previewScale(wanted: number, { status }: Snapshot): ActionPreview {
  const present = status.nodes.length;
  const title = 'How many nodes?';
  const sessions = status.nodes.reduce((sum, node) => sum + node.sessions.primary, 0);
  const share = countOf(sessions / Math.max(1, wanted), 'session');
  if (wanted === present) return { title, says: [`There are ${countOf(present, 'node')} now.`], warning: null };
  const changed = Array.from(
    { length: Math.abs(wanted - present) },
    (_, at) => `n${Math.min(wanted, present) + at + 1}`,
  );
  const names = changed.length > 4 ? countOf(changed.length, 'node') : listOf(changed);
  const what =
    wanted > present
      ? `${names} will start and take over a share: about ${share} on each node.`
      : `${names} will hand everything over and end: about ${share} on each node that stays.`;
  const warning = wanted === 1 ? 'When a single node dies, its users wait for the next process.' : null;
  return { title, says: [what], warning };
}
