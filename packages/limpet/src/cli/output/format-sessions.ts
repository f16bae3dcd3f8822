import type { HeaviestResult, NodeStatus, Status } from '@limpet/supervisor';
import { formatTable } from '../../base/terminal/layout.ts';
import { formatBytes, formatShare, formatWhole } from '../../base/terminal/units.ts';

type NodeSessionsRow = Pick<NodeStatus, 'id' | 'sessions' | 'bytes' | 'memoryBytes' | 'sessionShare'>;

/** Lines of `limpet sessions`. */
export function formatSessions(nodes: readonly NodeSessionsRow[]): readonly string[] {
  if (nodes.length === 0) return ['this cluster runs no app: its upstreams keep their sessions themselves'];
  const rows = nodes.map(({ id, sessions, bytes, memoryBytes, sessionShare }) => [
    id,
    String(sessions.primary),
    String(sessions.buddy),
    formatWhole(bytes),
    formatWhole(memoryBytes),
    formatShare(sessionShare),
  ]);
  return formatTable(['node', 'primary of', 'buddy of', 'bytes', 'memory of the node', 'held by sessions'], rows);
}

/** Lines of `limpet sessions --top`. */
export function formatHeaviest({ sessions, silent }: HeaviestResult): readonly string[] {
  const rows = sessions.map(({ hash, id, node, bytes, attributes, attributeCount }) => {
    const more = attributeCount - attributes.length;
    const named = attributes.map(([name, size]) => `${name} ${formatWhole(size)}`);
    return [id ?? hash, node, formatWhole(bytes), [...named, ...(more > 0 ? [`${more} more`] : [])].join(' · ')];
  });
  return [
    ...(rows.length === 0 ? ['there are no sessions'] : formatTable(['session', 'node', 'bytes', 'attributes'], rows)),
    ...silent.map((node) => `${node} has not answered in time: its sessions are not listed`),
  ];
}

/** The size of the session log, and what is wrong with it. */
export function formatSessionLog(log: Status['sessionLog']): readonly string[] {
  if (log === null) return [];
  const { folder, bytes, liveBytes, limitBytes, refused, evicted, problems } = log;
  const refusals = refused === 0 ? '' : `; changes refused: ${refused}`;
  const limit = limitBytes > 0 ? `; limit: ${formatBytes(limitBytes)}` : '';
  const evictions = evicted > 0 ? `; sessions ended to make room: ${evicted}` : '';
  return [
    `session log: ${formatBytes(bytes)}, ${formatBytes(liveBytes)} live, in ${folder}${refusals}${limit}${evictions}`,
    ...problems,
  ];
}
