import { formatTable } from '@limpet/cli-base/terminal/layout';
import { formatBytes, formatShare, formatWhole } from '@limpet/cli-base/terminal/units';
import { hasOnlyOwnSessions } from '@limpet/core';
import type { HeaviestResult, NodeStatus, Status } from '@limpet/supervisor';

type NodeSessionsRow = Pick<NodeStatus, 'id' | 'sessions' | 'bytes' | 'memoryBytes' | 'sessionShare'>;

export interface CountedStatus extends Pick<Status, 'store' | 'appSessions'> {
  readonly nodes: readonly Pick<NodeStatus, 'sessions'>[];
}

/** Why Limpet can neither count nor list the sessions. Null if it can. */
export function explainUncounted(status: CountedStatus): string | null {
  if (status.nodes.length === 0) return 'this cluster runs no app: its upstreams keep their sessions themselves';
  if (hasOnlyOwnSessions(status)) return 'the app keeps its sessions itself, so Limpet cannot count or list them';
  return status.store === 'sealed'
    ? 'sessions are in the cookies of their users, so Limpet cannot count or list them'
    : null;
}

/** For the time in which the cluster is not settled. */
export const describeUnsettled = (status: CountedStatus): string =>
  explainUncounted(status) === null ? 'sessions are moving' : 'nodes are changing';

/** Lines of `limpet sessions`. */
export function formatSessions(nodes: readonly NodeSessionsRow[]): readonly string[] {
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
export function formatSessionLog(status: CountedStatus & Pick<Status, 'sessionLog'>): readonly string[] {
  const log = status.sessionLog;
  if (log === null) return [];
  if (explainUncounted(status) !== null) return log.problems;
  const { folder, bytes, liveBytes, limitBytes, refused, evicted, problems } = log;
  const refusals = refused === 0 ? '' : `; changes refused: ${refused}`;
  const limit = limitBytes > 0 ? `; limit: ${formatBytes(limitBytes)}` : '';
  const evictions = evicted > 0 ? `; sessions evicted to make room: ${evicted}` : '';
  return [
    `session log: ${formatBytes(bytes)}, ${formatBytes(liveBytes)} live, in ${folder}${refusals}${limit}${evictions}`,
    ...problems,
  ];
}
