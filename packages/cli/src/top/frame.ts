import { fitLines, wrap } from '@limpet/cli-base/terminal/layout';
import type { Screen } from '@limpet/cli-base/terminal/screen';
import { count, formatAge, ms } from '@limpet/cli-base/terminal/units';
import { printable } from '@limpet/core';
import type { Happening, NodeStatus, Snapshot, Status } from '@limpet/supervisor';
import { formatPools } from '../output/format-pools.ts';
import { describeUnsettled, explainUncounted } from '../output/format-sessions.ts';

type SpanStyle = Parameters<Screen['paint']>[0];
/** Text, and how it is painted. */
type Span = readonly [text: string, style?: SpanStyle | undefined];
type FrameLine = readonly Span[];

export interface TopState {
  readonly status: Status;
  /** Load and resource usage of each node. */
  readonly figures: Snapshot['nodes'];
  readonly happenings: readonly Happening[];
  readonly chosen: string;
  /** A confirmation prompt, result or connection error. With null, the key help is shown. */
  readonly notice: string | null;
}

const healthStyles: { readonly [health in NodeStatus['health']]: SpanStyle } = {
  alive: 'green',
  starting: 'cyan',
  suspect: 'yellow',
  dead: 'red',
};
const mib = 1024 ** 2;
const barMax = 24;
/** A shorter bar would be unreadable. */
const barMin = 6;
const wideTitle = '   node  health    mode      sessions   buddy  req/s      p99    cpu   memory';
const narrowTitle = '   node  health    mode      sessions  req/s    cpu   memory';
const narrowKeys = '↑↓ choose  k kill  p pause  d drain  r restart  q quit';
const keys = '↑↓ choose   k kill   p pause/resume   d drain/undrain   r restart   q quit';

/** The whole screen: never more lines than `rows`, none wider than `columns`. */
export function formatTop(state: TopState, columns: number, rows: number, paint: Screen['paint']): readonly string[] {
  const { status, happenings, notice } = state;
  const foot = wrap(notice ?? (columns < keys.length ? narrowKeys : keys), columns, 0).map(
    (line): FrameLine => [[line, notice === null ? 'dim' : 'bold']],
  );
  const room = Math.max(0, rows - 1 - foot.length);
  const nodes = status.nodes.length === 0 ? [] : formatNodes(state, columns);
  // Each pool starts with a blank line. Without nodes, the header already ends with one.
  const pools = fitLines(formatPools(status.pools).map(printable), columns).map((line): FrameLine => [[line]]);
  const top = [...formatHead(status), ...nodes, ...(nodes.length === 0 ? pools.slice(1) : pools)].slice(0, room);
  const events = happenings.slice(-Math.max(1, room - top.length - 1)).map(formatHappening);
  const middle: readonly FrameLine[] = [...top, [], ...events].slice(0, room);
  const blank = Array.from({ length: room - middle.length }, (): FrameLine => []);
  return [...middle, ...blank, [], ...foot].slice(-rows).map((line) => fit(line, columns, paint));
}

function formatHead(status: Status): readonly FrameLine[] {
  const { url, settled, nodes, balancers, supervisor } = status;
  const sessions = nodes.reduce((sum, node) => sum + node.sessions.primary, 0);
  const counted = explainUncounted(status) === null ? `${count(sessions, 'session')}  ·  ` : '';
  const living = balancers.filter(({ health }) => health === 'alive').length;
  const state: Span = settled ? ['settled', 'green'] : [describeUnsettled(status), 'yellow'];
  return [
    nodes.length === 0 ? [['limpet', 'bold'], [`  ${url}`]] : [['limpet', 'bold'], [`  ${url}  ·  ${counted}`], state],
    [[`${count(living, 'balancer')}  ·  up ${formatAge(supervisor.uptimeMs)}`, 'dim']],
    [],
  ];
}

function formatNodes({ status, figures, chosen }: TopState, columns: number): readonly FrameLine[] {
  const isWide = columns >= wideTitle.length;
  const title = isWide ? wideTitle : narrowTitle;
  const most = Math.max(1, ...status.nodes.map(({ sessions }) => sessions.primary));
  const room = Math.min(barMax, columns - title.length - 3);
  const width = room < barMin ? 0 : room;
  const isCounted = explainUncounted(status) === null;
  const formatCount = (sessions: number): string => (isCounted ? String(sessions) : '-').padStart(8);
  return [
    [[title, 'dim']],
    ...status.nodes.map((node): FrameLine => {
      const { id, health, sessions, mode, paused, leaving } = node;
      const shownMode = paused ? 'paused' : leaving ? 'leaving' : mode === 'ready' ? '' : mode;
      return [
        [id === chosen ? ' ▸ ' : '   ', 'bold'],
        [id.padEnd(6), id === chosen ? 'bold' : undefined],
        [health.padEnd(10), healthStyles[health]],
        [shownMode.padEnd(10), 'yellow'],
        [formatCount(sessions.primary)],
        [isWide ? formatCount(sessions.buddy) : ''],
        [`${formatFigures(figures[id], isWide)}  `],
        ['█'.repeat(Math.round((width * sessions.primary) / most)), 'cyan'],
      ];
    }),
  ];
}

/** A node has no figures in its first second. */
function formatFigures(figures: Snapshot['nodes'][string] | undefined, isWide: boolean): string {
  if (figures === undefined) return '';
  const { requestsPerSecond, latencyMs, cpu, memoryBytes } = figures;
  return [
    String(Math.round(requestsPerSecond)).padStart(7),
    isWide ? (latencyMs === null ? '-' : ms(latencyMs.p99)).padStart(9) : '',
    `${Math.round(100 * cpu)} %`.padStart(7),
    `${Math.round(memoryBytes / mib)} MiB`.padStart(9),
  ].join('');
}

const bad: ReadonlySet<Happening['kind']> = new Set(['death', 'balancer', 'health', 'warning']);

const formatHappening = ({ at, text, kind }: Happening): FrameLine => [
  [`${new Date(at).toTimeString().slice(0, 8)}  `, 'dim'],
  [text, bad.has(kind) ? 'yellow' : undefined],
];

/** Cut at the terminal's edge: a longer line would take two, and push the first off the screen. */
function fit(line: FrameLine, columns: number, paint: Screen['paint']): string {
  let left = columns;
  return line
    .map(([text, style]) => {
      const shown = [...printable(text)].slice(0, left).join('');
      left -= [...shown].length;
      return style === undefined || shown === '' ? shown : paint(style, shown);
    })
    .join('');
}
