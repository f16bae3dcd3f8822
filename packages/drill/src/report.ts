import { formatMarkdownTable } from '@limpet/cli-base/terminal/layout';
import { count, formatWhole as whole } from '@limpet/cli-base/terminal/units';
import type { Percentiles } from './counters.ts';
import { faultTable } from './fault-kinds.ts';
import type { FaultRecord } from './faults.ts';
import type { DrillReport } from './figures.ts';
import type { DrillResult } from './run.ts';

const ms = (value: number): string => (value < 10 ? value.toFixed(1) : whole(value));
const times = (value: Percentiles | null): readonly string[] =>
  value === null ? ['–', '–', '–'] : [ms(value.p50), ms(value.p99), ms(value.max)];

type TableRow = readonly string[];

const zeroRows = (report: DrillReport): readonly TableRow[] => [
  ['failed idempotent requests', whole(report.failedIdempotent)],
  ['lost acknowledged writes', whole(report.lostWrites)],
  ['doubled effects', whole(report.doubledEffects)],
  ['lost sessions', whole(report.lostSessions)],
  ['other impossible answers', whole(report.otherAnomalies)],
  ['answers that could not be checked', whole(report.undecided)],
];

const countRows = (report: DrillReport): readonly TableRow[] => [
  ['requests', whole(report.requests)],
  ['requests per second', whole(report.requestsPerSecond)],
  ['acknowledged writes', whole(report.acknowledged)],
  ['of these under an Idempotency-Key', whole(report.keyed)],
  ['answers checked', whole(report.checked)],
  ['sessions made', whole(report.sessions.made)],
  ['of these signed out and seen to be gone', whole(report.sessions.ended)],
  ['of these left to expire', whole(report.sessions.left)],
  ['sessions alive at most', whole(report.sessions.aliveMost)],
  ['the same after a fault, as the cluster counts', whole(report.sessions.countedMost)],
  [`sessions and tombstones, at most (bound ${whole(report.sessions.heldMax)})`, whole(report.sessions.heldMost)],
  ['writes with unknown outcome', whole(report.unknown)],
  ['writes that ran without an answer', whole(report.executed)],
  ['writes refused as not executed', whole(report.refused)],
  ['requests cut off by a balancer kill', whole(report.cutByBalancer)],
  ['GETs that met two deaths at once: 502', whole(report.metTwoDeaths)],
  ['GETs asked to retry: 503, Retry-After', whole(report.cameBack)],
];

const faultRows = (report: DrillReport): readonly TableRow[] =>
  report.faults.map(({ kind, faults, kills, firstSuccess, settled, unacknowledged }) => [
    faultTable[kind].means,
    whole(faults),
    whole(kills),
    ...times(firstSuccess),
    ms(settled?.p50 ?? 0),
    whole(unacknowledged.unknown),
    whole(unacknowledged.ran),
  ]);

const deathRows = ({ deaths }: DrillReport): readonly TableRow[] =>
  (
    [
      ['signal to proof of death', deaths.detected],
      ['proof to the new list of nodes on disk and sent', deaths.published],
      ['of that: writing the list', deaths.disk],
      ["proof to the cluster's own probe served", deaths.probe],
      ['proof to complete takeover', deaths.copies],
      ['proof to the node being back', deaths.back],
    ] as const
  ).map(([name, value]) => [name, ...times(value)]);

function verdict(report: DrillReport): string {
  if (report.trouble !== null) return `the drill could not be finished: ${report.trouble}`;
  const { kills, killsWanted, requests, requestsWanted } = report;
  if (killsWanted !== null && kills < killsWanted)
    return `NOT PASSED: only ${whole(kills)} of ${whole(killsWanted)} kills were made in the given time`;
  if (requests < requestsWanted)
    return `NOT PASSED: only ${whole(requests)} of ${whole(requestsWanted)} requests were made in the given time`;
  if (!report.passed) return 'NOT PASSED';
  const most =
    report.ruleOfThree === null || report.ruleOfThree >= 1
      ? ''
      : `; with 95 % confidence, a kill causes one with a probability below ${report.ruleOfThree.toFixed(4)}`;
  return `passed: no anomaly in ${count(report.kills, 'kill')}${most}`;
}

const about = ({ cluster, load, seconds, seed, machine }: DrillReport): string =>
  `${count(cluster.nodes, 'node')}, ${count(cluster.balancers, 'balancer')}${cluster.copies === 1 ? ', no buddies' : ''}; ${load.sessions} sessions over ${load.connections} connections, at most ${load.rate} requests/s; ${seconds.toFixed(0)} s; seed ${seed}; Node ${machine.node}, ${machine.processors} processors, ${machine.platform}`;

const endingLine = ({ endings }: DrillReport): string => {
  const parts = Object.entries(endings).sort(([, a], [, b]) => b - a);
  return `how the workers ended: ${parts.map(([how, times]) => `${how} ${whole(times)}`).join(' · ') || 'none did'}`;
};

const memoryLine = ({ memoryBytes, sessions }: DrillReport): string =>
  `the drill itself needed ${whole(memoryBytes / 1_048_576)} MiB at most, for ${whole(sessions.made)} sessions and their histories`;

const faultHead = [
  'fault',
  'faults',
  'kills',
  'served again p50',
  'p99',
  'max',
  'settled p50',
  'unknown',
  'ran, no answer',
];
const deathHead = ['of every worker that died, ms', 'p50', 'p99', 'max'];

export function formatReport(report: DrillReport): string {
  const block = (rows: readonly TableRow[]): readonly string[] => {
    const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)));
    return rows.map(
      (row) =>
        `  ${row.map((cell, column) => (column === 0 ? cell.padEnd(widths[0] ?? 0) : cell.padStart(widths[column] ?? 0))).join('  ')}`,
    );
  };
  return [
    about(report),
    ...block([...countRows(report), ...zeroRows(report)]),
    '',
    'milliseconds from the fault until one of its users was served again',
    ...block([faultHead, ...faultRows(report)]),
    '',
    ...block([deathHead, ...deathRows(report)]),
    '',
    endingLine(report),
    memoryLine(report),
    ...(report.notes.length > 0 ? ['', ...report.notes.map((note) => `  ! ${note}`)] : []),
    ...report.evidence.slice(0, 3).map((evidence) => `  ! ${JSON.stringify(evidence)}`),
    '',
    verdict(report),
  ].join('\n');
}

export function formatMarkdown(report: DrillReport): string {
  const notes = report.notes.length > 0 ? `\nNotes:\n\n${report.notes.map((note) => `- ${note}`).join('\n')}\n` : '';
  return `# Failure drill

${about(report)}

${verdict(report)}

${formatMarkdownTable(['what', 'count'], [...countRows(report), ...zeroRows(report)])}

Milliseconds from the fault until one of its users was served again:

${formatMarkdownTable(faultHead, faultRows(report))}

${formatMarkdownTable(deathHead, deathRows(report))}

${endingLine(report)}. ${memoryLine(report)}.
${notes}`;
}

/** The progress line after a fault. */
export const formatProgress = (
  { counters, kills, seconds }: Pick<DrillResult, 'counters' | 'kills' | 'seconds'>,
  last: FaultRecord,
): string => {
  const first = last.firstSuccessMs === null ? '' : ` · users served again after ${ms(last.firstSuccessMs)} ms`;
  const bad =
    counters.failedIdempotent +
    counters.lostWrites +
    counters.doubledEffects +
    counters.lostSessions +
    counters.otherAnomalies;
  return `${seconds.toFixed(0).padStart(4)} s · ${count(kills, 'kill')} · ${whole(counters.requests)} requests · ${bad === 0 ? 'nothing lost' : `${bad} WRONG`} · ${last.kind} ${last.victims.join(' ')}${first} · settled ${ms(last.settledMs)} ms`;
};
