import type { OptionDifference } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { formatReload } from '../output/format-adoption.ts';

export const reload: Command = {
  name: 'reload',
  usage: 'reload [options]',
  summary: 'has the running cluster read its configuration again',
  about:
    'The cluster reads its configuration file and environment files again, and takes what has changed without closing a connection: at once, or by starting the nodes anew one after the other. What cannot change while it runs is named and stays. A configuration that cannot be used changes nothing. The same as SIGHUP for a cluster without a terminal. Changed code is taken by `limpet restart --rolling`.',
  words: [0, 0],
  wordName: '',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet reload', 'after a change of limpet.config.json'],
    ['limpet reload --run-dir /var/lib/shop/limpet --json', 'another cluster, for a program'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const differences = (await askCluster(runDir, 'reload', null)) as readonly OptionDifference[];
    if (call.flags.has('--json')) call.screen.out(JSON.stringify({ differences }));
    else for (const line of formatReload(differences)) call.screen.out(line);
    return 0;
  },
};
