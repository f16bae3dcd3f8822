import type { KillReport } from '../limpet-command.ts';
import type { Finding } from './history.ts';
import type { LoadOptions } from './options.ts';

export interface LoadCounters {
  requests: number;
  /** Requests that got no response. */
  errors: number;
  non2xx: number;
  /** Additions that may have run or not. */
  uncertain: number;
  /** Times a session was answered by another node than before. */
  moved: number;
  lost: number;
  lostSessions: number;
  doubled: number;
  /** Sessions whose final read succeeded, whether or not it found a loss. */
  checked: number;
  /** Sessions that never got a response, or none to the final read. */
  unchecked: number;
}

export const newCounters = (): LoadCounters => ({
  requests: 0,
  errors: 0,
  non2xx: 0,
  uncertain: 0,
  moved: 0,
  lost: 0,
  lostSessions: 0,
  doubled: 0,
  checked: 0,
  unchecked: 0,
});

export function countFindings(counters: LoadCounters, findings: readonly Finding[]): void {
  for (const finding of findings) {
    if (finding.kind === 'moved') counters.moved += 1;
    else if (finding.kind === 'doubled') counters.doubled += finding.adds;
    else {
      counters.lost += finding.adds;
      if (finding.session) counters.lostSessions += 1;
    }
  }
}

/** Whether every session holds each acknowledged addition exactly once. A run that checked no session does not pass. */
export const isIntact = (counters: LoadCounters): boolean =>
  counters.lost === 0 &&
  counters.lostSessions === 0 &&
  counters.doubled === 0 &&
  counters.unchecked === 0 &&
  counters.checked > 0;

export interface LoadResult {
  readonly url: string;
  readonly sessions: number;
  readonly connections: number;
  readonly seconds: number;
  /** The end of the load, in milliseconds since the epoch. */
  readonly lastResponseAt: number;
  readonly requestsPerSecond: number;
  readonly latencyMs: { readonly p50: number; readonly p99: number };
  /** autocannon's own tables of latency and throughput. */
  readonly table: string;
  readonly tally: Readonly<LoadCounters>;
}

const whole = (value: number): string => Math.round(value).toLocaleString('en');

export function formatPlan({ sessions, connections, duration, kill }: LoadOptions, url: string): string {
  const over = `${whole(sessions)} sessions over ${Math.min(connections, sessions)} connections`;
  return `autocannon loads ${url} for ${duration} s: ${over}${kill === undefined ? '' : `; ${kill} is killed after ${duration / 2} s`}`;
}

const unreadNote =
  'Only Linux proves that a killed worker had not read a POST. There Limpet repeats such requests, so fewer fail.';

/** The counts that follow autocannon's table. */
export function formatReport({ tally }: LoadResult, platform = process.platform): string {
  const failed = tally.errors + tally.non2xx;
  const uncertain = `${whole(tally.uncertain)} may have run, so Limpet did not repeat them`;
  const rows: readonly (readonly [name: string, count: number, note?: string])[] = [
    ['failed requests', failed, `of ${whole(tally.requests)}${tally.uncertain > 0 ? `; ${uncertain}` : ''}`],
    ['lost sessions', tally.lostSessions],
    ['lost writes', tally.lost],
    ...(tally.doubled > 0 ? [['doubled writes', tally.doubled] as const] : []),
    ...(tally.unchecked > 0 ? [['not checked', tally.unchecked, 'sessions that gave no answer'] as const] : []),
  ];
  const width = Math.max(...rows.map(([, count]) => whole(count).length));
  return [
    formatVerdict(tally),
    ...rows.map(([name, count, note = '']) => `  ${name.padEnd(17)}${whole(count).padStart(width)} ${note}`.trimEnd()),
    ...(tally.uncertain > 0 && platform !== 'linux' ? [unreadNote] : []),
  ].join('\n');
}

function formatVerdict(counters: Readonly<LoadCounters>): string {
  if (isIntact(counters)) return 'every session holds what was acknowledged';
  const isWrong = counters.lost > 0 || counters.lostSessions > 0 || counters.doubled > 0;
  return isWrong ? 'NOT every session holds what was acknowledged' : 'NOT every session could be checked';
}

export const formatJson = (
  { tally, table: _, lastResponseAt: __, ...result }: LoadResult,
  kill: KillReport | null,
): string => JSON.stringify({ ok: isIntact(tally), ...result, ...tally, ...(kill !== null && { kill }) });
