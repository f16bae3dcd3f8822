import { formatMarkdownTable, formatTable } from '@limpet/cli-base/terminal/layout';
import { count, formatWhole as whole } from '@limpet/cli-base/terminal/units';
import { drawPanels } from './chart.ts';
import type { ComparePlan, CompareRow } from './run.ts';
import type { Machine } from './usage.ts';

export interface CompareReport {
  /** The command line that repeats the run. */
  readonly command: string;
  readonly machine: Machine;
  readonly plan: ComparePlan;
  readonly rows: readonly CompareRow[];
}

const percent = (share: number): string => `${(100 * share).toFixed(share > 0.99 && share < 1 ? 1 : 0)} %`;
const ms = (value: number): string => value.toFixed(value < 10 ? 1 : 0);
const sum = (values: Readonly<Record<string, number>>): number => Object.values(values).reduce((a, b) => a + b, 0);

/** Shown on systems that do not report the usage of processes. */
const unknown = ['?', '?', '?', '?'];

interface Table {
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

const steadyTable = ({ rows }: CompareReport): Table => ({
  head: ['', 'requests/s', 'p50 ms', 'p99 ms', 'CPU µs/request', 'balancer', 'nodes', 'store', 'MB', 'warm', 'failed'],
  rows: rows.flatMap(({ name, steady }) => {
    if (steady === null) return [];
    const { cpuUs, memoryBytes, perSecond, p50Ms, p99Ms, warmShare, failed } = steady;
    const parts = cpuUs === null ? unknown : [sum(cpuUs), cpuUs.balancer, cpuUs.nodes, cpuUs.store].map(whole);
    const memory = memoryBytes === null ? '?' : whole(sum(memoryBytes) / 2 ** 20);
    const times = [whole(perSecond), ms(p50Ms), ms(p99Ms)];
    return [[name, ...times, ...parts, memory, percent(warmShare), whole(failed)]];
  }),
});

const killsTable = ({ rows }: CompareReport): Table => ({
  head: ['', 'kills', 'requests', 'failed', 'longest ms', 'lost sessions', 'lost writes', 'warm'],
  rows: rows.flatMap(({ name, hasSessions, killed }) => {
    if (killed === null) return [];
    const { kills, requests, failed, longestMs, lostSessions, lostWrites, warmShare } = killed;
    const lost = hasSessions ? [whole(lostSessions), whole(lostWrites)] : ['has none', 'has none'];
    return [[name, whole(kills), whole(requests), whole(failed), ms(longestMs), ...lost, percent(warmShare)]];
  }),
});

/** Requests per process until the JIT has compiled its code. With fewer, JavaScript looks slower than it is. */
export const warmRequests = 7_500;

const coldRows = ({ rows, plan }: CompareReport): readonly CompareRow[] =>
  rows.filter(({ steady }) => steady !== null && steady.requestsBefore < warmRequests * plan.nodes);

/** Conditions that make the figures unreliable. */
function warnings(report: CompareReport): readonly string[] {
  const { machine, rows } = report;
  const cold = coldRows(report);
  const unchecked = rows.filter(({ killed }) => (killed?.unchecked ?? 0) > 0);
  const wrong = rows.filter(({ killed }) => (killed?.wrong ?? 0) > 0);
  return [
    ...(machine.loadBefore > machine.processors / 2
      ? [
          `Other programs ran on the machine (load average ${machine.loadBefore.toFixed(1)} before the comparison began): these times are higher than on an idle machine.`,
        ]
      : []),
    ...(cold.length > 0
      ? [
          `Too few requests came before the measurement for all JavaScript to be compiled, so these rows look more expensive than they are: ${cold.map(({ name }) => name).join(', ')}. Limpet's balancer is JavaScript, nginx is not. Increase --seconds.`,
        ]
      : []),
    ...wrong.map(
      ({ name, killed }) =>
        `${name}: ${killed?.wrong} responses were wrong in another way: a doubled write, another user's data, or a session that had ended.`,
    ),
    ...unchecked.map(
      ({ name, killed }) =>
        `${name}: ${killed?.unchecked} responses could not be checked, because their sessions had too many writes of unknown outcome.`,
    ),
    ...rows.flatMap(({ name, leftOut }) => (leftOut === null ? [] : [`Left out, ${name}: ${leftOut}.`])),
  ];
}

export function formatReport(report: CompareReport): string {
  const print = (title: string, { head, rows }: Table): readonly string[] =>
    rows.length === 0 ? [] : [title, ...formatTable(head, rows), ''];
  return [
    ...print('steady load', steadyTable(report)),
    ...print('nodes killed by SIGKILL under load', killsTable(report)),
    ...warnings(report).map((warning) => `! ${warning}`),
  ].join('\n');
}

/** `picture` is the file name of the chart. */
export function formatMarkdown(report: CompareReport, picture: string): string {
  const { command, machine, plan, rows } = report;
  const print = (table: Table): string => formatMarkdownTable(table.head, table.rows);
  const notes = warnings(report).map((warning) => `- ${warning}\n`);
  const measured = rows.filter(({ steady }) => steady !== null);
  return `# What each way to keep sessions costs, and what it loses

\`${command}\` on ${machine.text}.

${notes.join('')}${notes.length > 0 ? '\n' : ''}![Processor time per request, and sessions lost in ${plan.kills} kills](${picture})

${measured.map(({ name, means }) => `- **${name}**: ${means}.`).join('\n')}

Each row was started, loaded and ended by itself, one after the other, with ${count(plan.nodes, 'node')}. ${plan.sessions} users sign in and click: of five clicks
one writes to the session, the others look at a page whose data is in the session or else ${plan.dataMs} ms away, in a data layer that a delay simulates.
${plan.connections} connections send one request after the other, so a faster setup gets more requests.

## Steady load

${print(steadyTable(report))}

_CPU_ is the processor time of all processes but the load's own, which is what a machine of yours would have to carry; of it the balancer's (or nginx's), the nodes' and
the store's, and the rest is the supervisor's. _MB_ is the memory of them all; what they share is counted once. _Warm_ counts the reads that found their data in the session.
_Failed_ requests did not get the app's answer at the first try.

## Nodes killed

${print(killsTable(report))}

Under the same load one node after the other was killed by SIGKILL, the next one when all were back: Limpet starts its nodes again by itself, those behind nginx were started
again at once. Redis, memcached, nginx and the balancer were not killed, nor the machine. A _lost write_ was acknowledged and is not there any more, alone or with its session. Among the
_failed_ are the writes that were under way in the node when it died: nobody can say whether they were made. _Longest_ is the longest time that somebody waited for an answer.
`;
}

const [nodes, balancer, store, supervisor] = [
  { name: 'nodes', light: '#0f7b6c', dark: '#3cc4ad' },
  { name: 'balancer', light: '#7fb8c9', dark: '#4f8ca0' },
  { name: 'store', light: '#d9a441', dark: '#d9a441' },
  { name: 'supervisor', light: '#9fb0b8', dark: '#56676f' },
] as const;
const lost = { name: 'lost', light: '#b5432f', dark: '#e0705c' };

export function drawReport(report: CompareReport): string {
  const { rows, plan } = report;
  // The chart repeats the warning, because it may be shown without the report.
  const when = coldRows(report).length > 0 ? ', before all code was compiled' : '';
  const costs = rows.flatMap(({ name, steady }) => {
    const cpu = steady?.cpuUs;
    if (!cpu) return [];
    return [{ name, parts: [cpu.nodes, cpu.balancer, cpu.store, cpu.supervisor], text: `${whole(sum(cpu))} µs` }];
  });
  const losses = rows.flatMap(({ name, hasSessions, killed }) => {
    if (killed === null || !hasSessions) return [];
    const { lostSessions, lostWrites } = killed;
    const text =
      lostSessions + lostWrites === 0 ? 'nothing' : `${whole(lostSessions)}, with ${whole(lostWrites)} writes`;
    return [{ name, parts: [lostSessions], text }];
  });
  return drawPanels('What each way to keep sessions costs, and what it loses', [
    { title: `Processor time per request${when}`, kinds: [nodes, balancer, store, supervisor], bars: costs },
    {
      title: `Sessions lost in ${count(plan.kills, 'kill')}, of ${plan.sessions} at a time`,
      kinds: [lost],
      bars: losses,
    },
  ]);
}
