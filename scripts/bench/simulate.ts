import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { describeMachine } from '../../packages/drill/src/compare/usage.ts';
import { type Costs, measureCosts, measureTableEntry } from '../../test/sim/placement/costs.ts';
import { type Spread, spreadSessions } from '../../test/sim/placement/spread.ts';
import { drawChart, formatReport, formatTables } from './simulate-report.ts';

/** `npm run simulate`: where sessions are placed on up to 1,000 nodes, and what a change of the nodes does to them. */

const help = `npm run simulate -- [options]

Ranks sessions on clusters of several sizes as Limpet does, and as ring hashing, jump hash and Maglev do: how even the
nodes' shares are, who moves when nodes come, go and change their weight, and what ranking costs. No node is started.

  --nodes <n,...>       sizes of the cluster, 2 to 1000   (4,16,64,256,1000)
  --sessions <n>        sessions ranked for each size, at most 1000000   (1000000)
  --seconds <s>         time for all ranking: sizes that need more rank fewer sessions   (40)
  --report <file.md>    also write a page, and its chart beside it
  --help
`;

function readOptions() {
  const { values } = parseArgs({
    options: {
      nodes: { type: 'string', default: '4,16,64,256,1000' },
      sessions: { type: 'string', default: '1000000' },
      seconds: { type: 'string', default: '40' },
      report: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  });
  const whole = (name: string, text: string, least: number, most: number): number => {
    const value = Number(text);
    if (Number.isInteger(value) && value >= least && value <= most) return value;
    throw new RangeError(`--${name} takes whole numbers from ${least} to ${most}, not "${text}"`);
  };
  const { report = null } = values;
  if (report !== null && !report.endsWith('.md'))
    throw new RangeError('--report takes the name of a file that ends in .md');
  return {
    sizes: values.nodes.split(',').map((text) => whole('nodes', text, 2, 1_000)),
    sessions: whole('sessions', values.sessions, 1_000, 1_000_000),
    seconds: whole('seconds', values.seconds, 1, 3_600),
    report,
    isHelp: values.help,
  };
}

type Options = ReturnType<typeof readOptions>;

/** Overwrites one progress line, on a terminal only. */
function tell(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
}

async function simulate({ sizes, sessions, seconds, report }: Options): Promise<void> {
  const machine = describeMachine();
  const spreads: Spread[] = [];
  const costs: Costs[] = [];
  let leftMs = seconds * 1_000;
  for (const [at, nodes] of sizes.entries()) {
    tell(`${nodes} nodes: what ranking costs`);
    costs.push(await measureCosts(nodes));
    const began = performance.now();
    // Larger clusters get the time that smaller ones have not used.
    const endsAt = began + leftMs / (sizes.length - at);
    const isOver = (done: number): boolean => {
      tell(`${nodes} nodes: ${done.toLocaleString('en')} sessions ranked`);
      return performance.now() >= endsAt;
    };
    spreads.push(...spreadSessions(nodes, sessions, isOver));
    leftMs -= performance.now() - began;
  }
  tell('a table of sessions, for comparison');
  const result = { machine, spreads, costs, tableEntryBytes: await measureTableEntry() };
  tell('');
  console.log(formatTables(result));
  if (report === null) return;
  const chart = report.replace(/\.md$/, '.svg');
  const command = ['npm run simulate --', ...process.argv.slice(2)].join(' ');
  writeFileSync(report, formatReport(result, command, chart.replace(/^.*[\\/]/, '')));
  writeFileSync(chart, drawChart(result));
  console.log(`\nWritten: ${report} and ${chart}`);
}

try {
  const options = readOptions();
  if (options.isHelp) console.log(help);
  else await simulate(options);
} catch (error) {
  if (!(error instanceof RangeError || error instanceof TypeError)) throw error;
  console.error(`simulate: ${error.message}`);
  process.exitCode = 2;
}
