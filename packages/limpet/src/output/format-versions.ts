import type { Status, VersionFigures } from '@limpet/supervisor';
import { formatTable } from '../terminal/format-table.ts';
import { count } from './format-banner.ts';

const head = ['version', 'new users', 'nodes', 'sessions', 'requests', 'failed', 'median', 'p99'];

/** Cells for `requests`, `failed`, `median` and `p99`. */
export const formatFigures = ({ requests, errors, latencyMs }: VersionFigures): readonly string[] => [
  ...[String(requests), String(errors)],
  ...(latencyMs === null ? ['-', '-'] : [`${latencyMs.p50} ms`, `${latencyMs.p99} ms`]),
];

/** Lines about the app's versions and placement overrides. */
export function formatVersions({
  versions,
  rollout,
  exceptions,
}: Pick<Status, 'versions' | 'rollout' | 'exceptions'>): readonly string[] {
  const rest = 100 - versions.reduce((sum, { share }) => sum + (share ?? 0), 0);
  const cells = versions.map(({ name, share, nodes, sessions, ...figures }) => [
    ...[name, `${share ?? rest} %`, nodes.join(' ') || '-', String(sessions)],
    ...formatFigures(figures),
  ]);
  return [
    ...formatTable(head, cells),
    ...(rollout === null ? [] : [`${rollout.moved} % of the users of ${rollout.from} are moving to ${rollout.to}`]),
    ...(exceptions === 0 ? [] : [`${count(exceptions, 'user')} pinned by limpet move or a link`]),
  ];
}
