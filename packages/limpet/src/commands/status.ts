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
    "Shows the addresses, each node's status, uptime, restarts, CPU, memory and sessions, and limits that have refused requests. If the supervisor is gone, it lists the remaining processes and exits 1.",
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
        call.screen.lines(formatStatus({ ...found, admin: { url } }));
      }
      return 0;
    } catch (error) {
      if (!(error instanceof LimpetError) || error.code !== 'LIMPET_UNSUPERVISED') throw error;
      const { code, message } = error;
      const left = describeUnsupervised(runDir);
      if (call.flags.has('--json')) call.screen.out(JSON.stringify({ ...left, error: { code, message } }));
      else {
        call.screen.lines(formatUnsupervised(left));
        call.screen.err('', formatError(error, call.screen));
      }
      return 1;
    }
  },
};
