import { writeFileSync } from 'node:fs';
import type { Command, Invocation } from '@limpet/cli-base/line/command';
import { flag, jsonFlag } from '@limpet/cli-base/line/command';
import {
  flagOf,
  formatDuration,
  loadSettings,
  type OptionName,
  type OptionOrigin,
  refuseProblems,
  type Settings,
} from '@limpet/config';
import { didYouMean } from '@limpet/core';
import { type FaultKind, faultKinds, faultTable } from '@limpet/drill/fault-kinds';
import { idleMsFor, type SessionTimeouts } from '@limpet/drill/session-registry';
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

/** Options of `limpet start` that a drill passes on. */
const passedOn: readonly OptionName[] = [
  'nodes',
  'balancers',
  'store',
  'cookie',
  'sessionHeader',
  'deadline',
  'idle',
  'absolute',
  'hangTimeout',
  'readyTimeout',
  'nodeArgs',
  'envFile',
  'config',
];

/** With a heap limit, the memory fault crashes its worker in a second instead of filling the machine's memory. */
const heapFlag = '--max-old-space-size';
/** In MiB, for the workers of the drill's own app. */
const heapMiB = 64;

const numbers = {
  '--seed': [null, 0, 2 ** 31, 'Random seed. The same seed gives the same faults.'],
  '--kills': [30, 1, 1_000_000, 'Processes to kill. The exit code is 1 if time runs out first.'],
  '--requests': [0, 0, 1_000_000_000, 'Minimum number of requests. The exit code is 1 if time runs out first.'],
  '--seconds': [600, 1, 1_000_000, 'Time limit of the drill.'],
  '--sessions': [200, 1, 100_000, 'Concurrent sessions.'],
  '--connections': [50, 1, 4_096, 'Connections, each sending one request at a time.'],
  '--rate': [700, 1, 100_000, 'Maximum requests per second, over all connections.'],
} satisfies NumberFlags;

const kindsText = faultKinds.map((kind) => `${kind} (${faultTable[kind].means})`).join(', ');

export const drill: Command = {
  name: 'drill',
  usage: "drill [file] [options] [-- the app's arguments]",
  summary: 'load tests a cluster, kills its processes, and checks that nothing is lost',
  about:
    'Starts a separate cluster with your app (or a tiny one), puts it under load, and kills, stops and blocks its processes one at a time. It checks that no acknowledged write is lost, no write is applied twice, no GET fails, and every response shows the latest data of its session. It prints a report and exits with 0 only if all checks pass.',
  words: [0, 1],
  wordName: 'a file',
  options: passedOn,
  commonOptions: ['nodes'],
  flags: [
    ...describeNumbers(numbers),
    flag('--only <kinds>', `Faults to inject, separated by commas: ${kindsText}.`),
    flag('--double', 'Always kills two workers at once.'),
    flag('--path <path>', 'Additional path of the app to GET, which must not fail; may be repeated.', 'values'),
    flag('--report <file>', 'Writes the report to this file as Markdown.'),
    jsonFlag,
  ],
  examples: [
    ['limpet drill', '30 kills against a tiny app'],
    ['limpet drill app.js --nodes 4 --path / --path /cart', 'against your own app and two of its pages'],
    ['limpet drill --double --kills 40', 'two nodes at once'],
    ['limpet drill --kills 1000 --requests 1000000 --seconds 2400 --report drill.md', 'a long run with a report'],
  ],
  async run(call) {
    const problems = [...call.problems];
    const number = numberReader(call, numbers, problems);
    const isDouble = call.flags.has('--double');
    const only = isDouble
      ? (['double'] as const)
      : readOnly(call, faultKinds, problems, (word) => `a known fault${didYouMean(word, faultKinds)}`);
    const asked = only ?? faultKinds.filter((kind) => kind !== 'double');
    const paths = readPaths(call, problems);
    const seed = call.flags.has('--seed') ? number('--seed') : Math.floor(Math.random() * 2 ** 31);
    const plan = {
      seed,
      kills: call.flags.has('--seconds') && !call.flags.has('--kills') ? null : number('--kills'),
      requests: number('--requests'),
      seconds: number('--seconds'),
      sessions: number('--sessions'),
      connections: number('--connections'),
      rate: number('--rate'),
      paths,
    };
    const report = readReportFile(call, problems);
    const resolved = await loadSettings({ ...call, problems }, passedOn);
    const { settings, origins, notes } = resolved;
    const nodes = chooseNodes(call, resolved);
    for (const note of notes) call.screen.err(note);
    const timeouts = planTimeouts(settings, origins.idle, idleMsFor(plan));
    const heap = planHeap(asked, settings.nodeArgs, call.words.length === 0);
    const faults = heap === 'unlimited' ? asked.filter((kind) => kind !== 'memory') : asked;
    return await runAndReport(call, report, {
      ...plan,
      timeouts,
      app: readApp(call),
      appArguments: call.rest,
      faults,
      skipped:
        heap === 'unlimited'
          ? `memory: skipped, because it would fill the machine: give the workers a limit, --node-args "${heapFlag}=256"`
          : null,
      flags: [
        ...passOn(call, passedOn),
        ...(origins.nodes === 'default' ? [flagOf('nodes'), String(nodes)] : []),
        ...(origins.idle === 'default' ? [flagOf('idle'), formatDuration(timeouts.idleMs)] : []),
        ...(heap === 'ours' ? [flagOf('nodeArgs'), [...settings.nodeArgs, `${heapFlag}=${heapMiB}`].join(' ')] : []),
      ],
    });
  },
};

/** The drill adds a heap limit only for its own app, because it cannot know how much memory another app needs. */
function planHeap(
  faults: readonly FaultKind[],
  nodeArgs: readonly string[],
  isOwnApp: boolean,
): 'given' | 'ours' | 'unlimited' {
  if (!faults.includes('memory') || nodeArgs.some((argument) => argument.startsWith(heapFlag))) return 'given';
  return isOwnApp ? 'ours' : 'unlimited';
}

/**
 * Tombstones last about as long as the idle timeout and are copied after every death, so the drill defaults to a short timeout. Throws
 * LIMPET_OPTIONS if sessions would expire between the drill's requests.
 */
function planTimeouts({ idle, absolute, deadline }: Settings, origin: OptionOrigin, leastMs: number): SessionTimeouts {
  const idleMs = origin === 'default' ? Math.min(leastMs, absolute) : idle;
  const tooShort = (
    [
      ['idle', idleMs],
      ['absolute', absolute],
    ] as const
  ).filter(([, ms]) => ms < leastMs);
  const least = formatDuration(leastMs);
  refuseProblems(tooShort.map(([name, ms]) => `${flagOf(name)} is ${formatDuration(ms)}: a drill needs ${least}`));
  return { idleMs, absoluteMs: absolute, deadlineMs: deadline };
}

async function runAndReport(
  call: Invocation,
  file: string | null,
  plan: import('@limpet/drill/run').DrillPlan,
): Promise<0 | 1> {
  const { runDrill } = await import('@limpet/drill/run');
  const { describeDrill } = await import('@limpet/drill/figures');
  const { formatMarkdown, formatProgress, formatReport } = await import('@limpet/drill/report');
  const isJson = call.flags.has('--json');
  const onFault = (...progress: Parameters<typeof formatProgress>): void => {
    if (!isJson) call.screen.err(formatProgress(...progress));
  };
  const report = describeDrill(await runDrill(plan, onFault, interruption()));
  if (file !== null) writeFileSync(file, formatMarkdown(report));
  call.screen.page(isJson ? JSON.stringify(report) : formatReport(report));
  return report.passed ? 0 : 1;
}
