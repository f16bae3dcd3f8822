import { clientCommand, usageError } from '@limpet/cli-base/line/command';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { count } from '@limpet/cli-base/terminal/units';
import { verdicts } from '@limpet/core';

export const scale = clientCommand({
  name: 'scale',
  usage: 'scale <n> [--json]',
  summary: 'changes the number of nodes while the site keeps serving',
  about:
    'Added nodes get their share of the sessions. When scaling down, drained nodes go first, and then the newest, one at a time. The command returns when the sessions have moved. You cannot scale while a deploy of several nodes is in progress.',
  words: [1, 1],
  wordName: 'a number of nodes',
  examples: [
    ['limpet scale 6', 'adds n5 and n6 to a cluster of four'],
    ['limpet scale 3', 'n6, n5 and n4 hand over their sessions and exit'],
  ],
  async run(call) {
    const [word = ''] = call.words;
    const nodes = /^[1-9]\d{0,2}$/.test(word) ? Number(word) : 0;
    if (nodes < 1 || nodes > 256) throw usageError(`"${word}" is not a valid number of nodes: 1 to 256`);
    return runToCompletion(call, {
      question: 'scale',
      endsWorkers: true,
      body: { nodes },
      ...verdicts.scale(nodes),
      describe: (status) => `${count(status.ring.length, 'node')} in service · ${describeMove(status)}`,
      done: `the cluster has ${count(nodes, 'node')}`,
    });
  },
});
