import { writeFileSync } from 'node:fs';
import { basename, dirname, extname, join } from 'node:path';
import type { Command, Invocation } from '@limpet/cli-base/line/command';
import { flag, jsonFlag } from '@limpet/cli-base/line/command';
import type { OptionName } from '@limpet/config';
import { loadSettings } from '@limpet/config';
import { didYouMean, shellWord } from '@limpet/core';
import type { ComparePlan } from '@limpet/drill/compare/run';
import { type BenchmarkSetup, rowNames } from '@limpet/drill/compare/setup';
import {
  chooseNodes,
  describeNumbers,
  interruption,
  type NumberFlags,
  numberReader,
  passOn,
  readApp,
  readOnly,
  readPaths,
  readReportFile,
} from '../steps/drill-flags.ts';

/** Options of `limpet start` that every row with Limpet gets. */
const passedOn: readonly OptionName[] = [
  'nodes',
  'balancers',
  'cookie',
  'readyTimeout',
  'nodeArgs',
  'envFile',
  'config',
];

const numbers = {
  '--seconds': [180, 5, 100_000, 'Approximate duration of all rows together.'],
  '--kills': [3, 1, 1_000, 'Nodes killed for each row, one at a time.'],
  '--sessions': [200, 1, 100_000, 'Concurrent sessions.'],
  '--connections': [32, 1, 4_096, 'Connections, each sending one request at a time.'],
  '--data': [100, 0, 10_000, 'Milliseconds that a query to the simulated data layer takes.'],
} satisfies NumberFlags;

export const compare: Command = {
  name: 'compare',
  usage: "compare [file] [options] [-- the app's arguments]",
  summary: 'compares what session stores cost, and what they lose when nodes die',
  about:
    'Runs the app (or a tiny one) under each store in turn, first under steady load, then while nodes are killed, and prints one table: requests per second, latency, CPU time, memory, and how many requests, sessions and writes were lost.',
  words: [0, 1],
  wordName: 'a file',
  options: passedOn,
  commonOptions: ['nodes'],
  flags: [
    ...describeNumbers(numbers),
    flag('--path <path>', 'Additional path of the app to GET in the same session; may be repeated.', 'values'),
    flag('--only <rows>', `Rows to measure, separated by commas: ${rowNames.join(', ')}.`),
    flag('--report <file>', 'Writes the report to this file as Markdown, and its chart beside it as SVG.'),
    jsonFlag,
  ],
  examples: [
    ['limpet compare', 'every store with a tiny app'],
    ['limpet compare app.js --nodes 4 --path / --path /cart', 'with your own app and two of its pages'],
    ['limpet compare --only buddy,memory --seconds 30', 'a short run of two stores'],
  ],
  async run(call) {
    const problems = [...call.problems];
    const number = numberReader(call, numbers, problems);
    const only =
      readOnly(
        call,
        rowNames,
        problems,
        (word) => `a row${didYouMean(word, rowNames) || `: there are ${rowNames.join(', ')}`}`,
      ) ?? rowNames;
    const asked = {
      seconds: number('--seconds'),
      kills: number('--kills'),
      sessions: number('--sessions'),
      connections: number('--connections'),
      dataMs: number('--data'),
      paths: readPaths(call, problems),
    };
    const file = readReportFile(call, problems);
    const resolved = await loadSettings({ ...call, problems }, passedOn);
    const app = readApp(call);
    const nodes = chooseNodes(call, resolved);
    const flags = [
      ...passOn(call, passedOn),
      ...(resolved.origins.nodes === 'default' ? ['--nodes', String(nodes)] : []),
    ];
    const { storeSetups } = await import('@limpet/drill/compare/store-setups');
    const { baselineSetups } = await import('@limpet/drill/compare/baseline-setups');
    const all = [
      ...(await storeSetups({ app, appArguments: call.rest, flags })),
      ...baselineSetups({ nodes, folder: call.folder, app: call.words[0] ?? null }),
    ];
    const setups = all.filter(({ name }) => only.includes(name));
    return await runAndReport(call, file, setups, { ...asked, nodes });
  },
};

async function runAndReport(
  call: Invocation,
  file: string | null,
  setups: readonly BenchmarkSetup[],
  plan: ComparePlan,
): Promise<0 | 1> {
  const { describeMachine } = await import('@limpet/drill/compare/usage');
  const { compareAll } = await import('@limpet/drill/compare/run');
  const { drawReport, formatMarkdown, formatReport } = await import('@limpet/drill/compare/report');
  const isJson = call.flags.has('--json');
  const interrupted = interruption();
  const onProgress = (line: string): void => {
    if (!isJson) call.screen.err(line);
  };
  const machine = describeMachine();
  const rows = await compareAll(setups, plan, onProgress, interrupted);
  const report = { command: formatInvocation(call), machine, plan, rows };
  if (file !== null) {
    const picture = `${basename(file, extname(file))}.svg`;
    writeFileSync(file, formatMarkdown(report, picture));
    writeFileSync(join(dirname(file), picture), drawReport(report));
  }
  call.screen.page(isJson ? JSON.stringify(report) : formatReport(report));
  // A row that could not be measured fails the command, unless it was skipped for a missing requirement.
  const isWhole = rows.every(({ steady }, at) => steady !== null || setups[at]?.missing !== null);
  return isWhole && rows.some(({ steady }) => steady !== null) && !interrupted.aborted ? 0 : 1;
}

/** The command as it was given. */
function formatInvocation({ words, flags, rest }: Invocation): string {
  const given = [...flags].flatMap(([flag, values]) =>
    values.flatMap((value) => (value === '' ? [flag] : [flag, value])),
  );
  const tail = rest.length === 0 ? [] : ['--', ...rest];
  return ['limpet compare', ...[...words, ...given, ...tail].map(shellWord)].join(' ');
}
