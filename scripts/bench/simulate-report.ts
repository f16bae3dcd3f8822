import { formatTable } from '../../packages/cli-base/src/terminal/layout.ts';
import { drawPanels } from '../../packages/drill/src/compare/chart.ts';
import type { Machine } from '../../packages/drill/src/compare/usage.ts';
import { expectMost } from '../../test/sim/placement/chance.ts';
import type { Costs } from '../../test/sim/placement/costs.ts';
import type { Movement, Spread } from '../../test/sim/placement/spread.ts';

export interface Result {
  readonly machine: Machine;
  /** Grouped by cluster size, with Limpet's result first in each group. */
  readonly spreads: readonly Spread[];
  readonly costs: readonly Costs[];
  readonly tableEntryBytes: number;
}

interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

const whole = (value: number): string => Math.round(value).toLocaleString('en');
/** Two significant digits, and at most two decimals. */
const short = (value: number): string => (value >= 100 ? whole(value) : value.toFixed(value < 10 ? 2 : 1));
const percent = (share: number): string => `${short(100 * share)} %`;
const kilobytes = (bytes: number): string => `${short(bytes / 1_000)} KB`;

/** The first result of each cluster size, for figures that do not depend on the hashing method. */
const sizesOf = ({ spreads }: Result): readonly Spread[] =>
  spreads.filter(({ nodes }, at) => spreads[at - 1]?.nodes !== nodes);

function spreadTable(result: Result): Table {
  const moves = ({ moved, needless }: Movement): readonly string[] => [percent(moved), percent(needless)];
  const ideal = ({ nodes, sessions, orphans }: Spread): readonly string[] => [
    whole(nodes),
    '_as good as can be_',
    whole(sessions),
    ((expectMost(sessions, nodes) * nodes) / sessions).toFixed(3),
    ...moves({ moved: 1 / (nodes + 1), needless: 0 }),
    ...moves({ moved: 1 / nodes, needless: 0 }),
    ...moves({ moved: 2 / (nodes + 1) - 1 / nodes, needless: 0 }),
    percent(expectMost(orphans, nodes - 1) / Math.max(1, orphans)),
  ];
  const row = ({ nodes, name, sessions, busiest, join, leave, heavier, successor }: Spread): readonly string[] => [
    ...[whole(nodes), name, whole(sessions), busiest.toFixed(3)],
    ...[...moves(join), ...moves(leave), ...moves(heavier), percent(successor)],
  ];
  return {
    title: 'Shares and moves',
    head: [
      ...['nodes', '', 'sessions', 'busiest', 'join', 'needless', 'leave', 'needless', 'weight × 2', 'needless'],
      'first buddy',
    ],
    rows: sizesOf(result).flatMap((size) => [
      ...result.spreads.filter(({ nodes }) => nodes === size.nodes).map(row),
      ideal(size),
    ]),
  };
}

const costTable = ({ costs }: Result): Table => ({
  title: 'Costs',
  head: ['nodes', 'home µs', 'again µs', 'home and buddy µs', 'new id µs', 'snapshot', 'with 10,000 exceptions'],
  rows: costs.map(({ nodes, homeUs, homeAgainUs, withBuddyUs, newIdUs, snapshotBytes, fullSnapshotBytes }) => [
    whole(nodes),
    ...[homeUs, homeAgainUs, withBuddyUs, newIdUs].map(short),
    ...[snapshotBytes, fullSnapshotBytes].map(kilobytes),
  ]),
});

const many = [1e6, 1e7, 1e8];

const largeTable = (result: Result): Table => ({
  title: 'More sessions, by arithmetic',
  head: ['nodes', ...many.map((sessions) => `busiest of ${whole(sessions)}`)],
  rows: sizesOf(result).map(({ nodes }) => [
    whole(nodes),
    ...many.map((sessions) => ((expectMost(sessions, nodes) * nodes) / sessions).toFixed(3)),
  ]),
});

export const formatTables = (result: Result): string =>
  [spreadTable, costTable, largeTable]
    .map((make) => make(result))
    .map(({ title, head, rows }) => [`${title}\n`, ...formatTable(head, rows)].join('\n').replaceAll('_', ''))
    .join('\n\n');

function markdownOf({ head, rows }: Table): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [line(head), line(head.map((name) => (name === '' ? '---' : '---:'))), ...rows.map(line)].join('\n');
}

/** The cluster size in the chart: large enough to show differences, and still realistic. */
const shownOf = ({ spreads }: Result): readonly Spread[] => {
  const nodes = spreads.some((spread) => spread.nodes === 64) ? 64 : spreads[0]?.nodes;
  return spreads.filter((spread) => spread.nodes === nodes);
};

export function drawChart(result: Result): string {
  const shown = shownOf(result);
  const nodes = shown[0]?.nodes ?? 0;
  const [needed, needless] = [
    { name: 'needed', light: '#0f7b6c', dark: '#3cc4ad' },
    { name: 'needless', light: '#b5432f', dark: '#e0705c' },
  ];
  const bars = (partsOf: (spread: Spread) => readonly number[], textOf: (spread: Spread) => string) =>
    shown.map((spread) => ({ name: spread.name, parts: partsOf(spread), text: textOf(spread) }));
  return drawPanels(`How sessions are placed on ${nodes} nodes by four ways of hashing`, [
    {
      title: `One of ${nodes} nodes ends: sessions that move`,
      kinds: [needed, needless],
      bars: bars(
        ({ leave }) => [leave.moved - leave.needless, leave.needless],
        ({ leave }) => percent(leave.moved),
      ),
    },
    {
      title: 'Of its users, the part that one survivor has to take',
      kinds: [needed],
      bars: bars(
        ({ successor }) => [successor],
        ({ successor }) => percent(successor),
      ),
    },
    {
      title: 'What the busiest node has above the mean',
      kinds: [needed],
      bars: bars(
        ({ busiest }) => [busiest - 1],
        ({ busiest }) => percent(busiest - 1),
      ),
    },
  ]);
}

export function formatReport(result: Result, command: string, chart: string): string {
  const { text, processors, loadBefore } = result.machine;
  const busy =
    loadBefore > processors / 2
      ? `\nOther programs ran on the machine (load average ${loadBefore.toFixed(1)} before the start): the times below are too long.\n`
      : '';
  const table = (make: (result: Result) => Table): string => markdownOf(make(result));
  return `# Where sessions are placed, on up to 1,000 nodes

\`${command}\` on ${text}.
${busy}
![How sessions are placed by four ways of hashing: who moves when a node ends, what one survivor has to take, and what the busiest node has](${chart})

Limpet finds the home of a session by rendezvous hashing: every node has a score for every session, and the best one is its home, the second is
its buddy. Beside it stand the usual ways to do without a table: ring hashing (Karger et al., _Consistent hashing and random trees_, 1997) with 160
points for each node, jump hash (Lamping and Veach, _A fast, minimal memory, consistent hash algorithm_, 2014) and Maglev (Eisenbud et al., _Maglev: a fast and
reliable software network load balancer_, 2016). All were given the same _sessions_, as many as there was time for.

## Shares and moves

${table(spreadTable)}

_Busiest_ is what the node with most sessions has, relative to the mean. _Join_, _leave_ and _weight × 2_ are the sessions that have another home when a node
comes, when one goes, and when one is given twice the weight; _needless_ are those among them that moved between two nodes which the change was not about. _First buddy_ is the part of
a dead node's users that one survivor has to take, the one that gets most. _As good as can be_ is what dice would do.

- Jump hash numbers its nodes without gaps. When one in the middle goes, the last one takes its number, and with it all its users; its own are spread.
- Maglev is made for balancers that remember their connections, and pays for its even table with moves.
- New sessions do not follow the hash: each is made at the less busy of two nodes, and its id is chosen so that its home is there. The shares above are what
  sessions come to after nodes have gone and come.

With more sessions shares become more even. What dice would do, which is what the figures above come to:

${table(largeTable)}

## Costs

${table(costTable)}

_Home_ is asked for every request, _again_ when the same session had one shortly before (from 16 nodes on the answer is remembered), _home and buddy_ when sessions are counted, _new id_ when a session begins: ids are drawn until one has its home at the node that draws. The _snapshot_ is all that a balancer
routes by, in its memory, with 256 KB for what it remembers; _exceptions_ are users who were put on a node or a version ([why they are there](../../contributing/design.md)).

A table of all sessions would take ${whole(result.tableEntryBytes)} bytes for each of them, in every balancer: ${whole(result.tableEntryBytes)} MB for a million. [Why there is none](../../contributing/design.md).
`;
}
