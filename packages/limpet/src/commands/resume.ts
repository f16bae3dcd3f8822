import type { Status } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { readNode } from '../command-line/long-running-command.ts';
import { formatResume } from '../output/format-pause.ts';

export const resume: Command = {
  name: 'resume',
  usage: 'resume <node> [--json]',
  summary: 'continues a paused node (SIGCONT)',
  about:
    'Continues a node after `limpet pause`. If the supervisor has killed the node meanwhile, the command says when.',
  words: [1, 1],
  wordName: 'a node',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [['limpet resume n2', 'after limpet pause n2']],
  async run(call) {
    const node = readNode(call);
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const before = (await askCluster(runDir, 'status', null)) as Status;
    const message = formatResume(node, before);
    // The request fails for a node without a process, and its error does not say when the node died.
    if (before.nodes.some(({ id, pid }) => id === node && pid === null)) call.screen.err(message);
    await askCluster(runDir, 'resume', { node });
    if (call.flags.has('--json')) call.screen.out(JSON.stringify({ node, done: 'resume', message }));
    else call.screen.out(message);
    return 0;
  },
};
