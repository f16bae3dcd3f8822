import { LimpetError } from '@limpet/core';
import type { Status } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { formatStatus, formatUnsupervised } from '../output/format-status.ts';
import { formatError } from '../terminal/screen.ts';

export const status: Command = {
  name: 'status',
  usage: 'status [options]',
  summary: 'shows nodes, sessions, balancers and addresses',
  about:
    "Shows the view, the addresses, and each node's process, number of starts, health, mode, and sessions as primary and as buddy. If the supervisor is gone, it lists the remaining processes and exits 1.",
  words: [0, 0],
  wordName: '',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet status', 'the cluster started in this folder'],
    ['limpet status --run-dir /var/run/shop --json', 'another cluster, as JSON'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster, describeUnsupervised, signedUrl } = await import('@limpet/supervisor');
    try {
      const found = (await askCluster(runDir, 'status', null)) as Status;
      if (call.flags.has('--json')) call.screen.out(JSON.stringify(found));
      else {
        const url = call.screen.isTerminal ? signedUrl(runDir, found.admin.url) : found.admin.url;
        for (const line of formatStatus({ ...found, admin: { url } })) call.screen.out(line);
      }
      return 0;
    } catch (error) {
      if (!(error instanceof LimpetError) || error.code !== 'LIMPET_UNSUPERVISED') throw error;
      const { code, message } = error;
      const left = describeUnsupervised(runDir);
      if (call.flags.has('--json')) call.screen.out(JSON.stringify({ ...left, error: { code, message } }));
      else {
        for (const line of formatUnsupervised(left)) call.screen.out(line);
        call.screen.err('', formatError(error, call.screen));
      }
      return 1;
    }
  },
};
