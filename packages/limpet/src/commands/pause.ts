import type { Status } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { readNode } from '../command-line/long-running-command.ts';
import { formatPause } from '../output/format-pause.ts';

export const pause: Command = {
  name: 'pause',
  usage: 'pause <node> [--json]',
  summary: "suspends a node's process (SIGSTOP)",
  about:
    'Simulates a hung node. The node stays a member until the supervisor detects the hang, kills it and restarts it. Before that, `limpet resume` continues it.',
  words: [1, 1],
  wordName: 'a node',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [['limpet pause n2', 'a node that hangs']],
  async run(call) {
    const node = readNode(call);
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const before = (await askCluster(runDir, 'status', null)) as Status;
    const message = formatPause(node, before);
    await askCluster(runDir, 'pause', { node });
    if (call.flags.has('--json')) call.screen.out(JSON.stringify({ node, done: 'pause', message }));
    else call.screen.out(message);
    return 0;
  },
};
