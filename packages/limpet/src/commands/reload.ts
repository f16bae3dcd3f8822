import type { OptionDifference } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { formatReload } from '../output/format-adoption.ts';

export const reload: Command = {
  name: 'reload',
  usage: 'reload [options]',
  summary: 'reloads the configuration of the running cluster',
  about:
    'The cluster rereads its configuration and environment files and applies the changes without closing a connection, at once or by a rolling restart. Settings that cannot change while it runs are reported and keep their values. An invalid configuration changes nothing. SIGHUP does the same for a cluster without a terminal. For changed code, use `limpet restart --rolling`.',
  words: [0, 0],
  wordName: '',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet reload', 'after a change of limpet.config.json'],
    ['limpet reload --run-dir /var/lib/shop/limpet --json', 'another cluster, as JSON'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const differences = (await askCluster(runDir, 'reload', null)) as readonly OptionDifference[];
    if (call.flags.has('--json')) call.screen.out(JSON.stringify({ differences }));
    else call.screen.lines(formatReload(differences));
    return 0;
  },
};
