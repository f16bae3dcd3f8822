import { didYouMean, LimpetError } from '@limpet/core';
import { type Command, clientOptions, findRunDir, type Invocation } from '../command-line/command.ts';
import { formatOutput } from '../output/cluster-log.ts';

/** Polling interval for `-f`. */
const lookMs = 100;
const linesUsual = 20;
const linesMax = 10_000;

export const logs: Command = {
  name: 'logs',
  usage: 'logs [node] [-f] [--lines <n>]',
  summary: 'shows what the processes have written',
  about:
    'Prints the last lines of each output file in the run directory, or of one: of a node (n2), a balancer (b1), or the access log (access). Works with the cluster stopped, too.',
  words: [0, 1],
  wordName: 'a node',
  options: clientOptions,
  flags: [
    { flag: '-f', kind: 'switch', placeholder: '', means: 'Follows new output until Ctrl-C.' },
    { flag: '--lines', kind: 'value', placeholder: '<n>', means: `Lines of each file; ${linesUsual} unless given.` },
  ],
  examples: [
    ['limpet logs -f', 'everything, as it is written'],
    ['limpet logs n2 --lines 100', 'what n2 wrote before it died'],
    ['limpet logs access -f', 'requests, with --access-log'],
  ],
  async run(call) {
    const lines = readLines(call);
    const runDir = await findRunDir(call);
    const { listLogs, OutputLogReader } = await import('@limpet/supervisor');
    const names = choose(call.words[0], listLogs(runDir), runDir);
    const files = names.map((name) => {
      const isAlone = name === call.words[0];
      const print = (line: string): void =>
        isAlone ? call.screen.out(line) : call.screen.out('', formatOutput(name, line, call.screen));
      return new OutputLogReader(runDir, name, lines, print);
    });
    while (call.flags.has('-f')) {
      await new Promise((resolve) => setTimeout(resolve, lookMs));
      for (const file of files) file.follow();
    }
    for (const file of files) file.close();
    return 0;
  },
};

function readLines({ flags, problems }: Invocation): number {
  const text = flags.get('--lines')?.[0] ?? String(linesUsual);
  const wrong =
    /^\d{1,5}$/.test(text) && Number(text) <= linesMax
      ? []
      : [`--lines takes a number up to ${linesMax}, not "${text}"`];
  const [problem] = [...problems, ...wrong];
  if (problem !== undefined) throw new LimpetError('LIMPET_USAGE', { problem });
  return Number(text);
}

/** The access log is left out by default, because its volume would hide the other output. */
function choose(wanted: string | undefined, present: readonly string[], runDir: string): readonly string[] {
  if (present.length === 0) throw new LimpetError('LIMPET_NO_CLUSTER', { dir: runDir });
  if (wanted === undefined) return present.filter((name) => name !== 'access');
  if (present.includes(wanted)) return [wanted];
  const problem = `there is no output of "${wanted}"${didYouMean(wanted, present)}; there is that of ${present.join(', ')}`;
  throw new LimpetError('LIMPET_USAGE', { problem });
}
