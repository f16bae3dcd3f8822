import { clientCommand, usageError } from '@limpet/cli-base/line/command';
import { readTarget } from '@limpet/cli-base/line/flag-values';
import { runToCompletion } from '@limpet/cli-base/line/long-running-command';

export const weight = clientCommand({
  name: 'weight',
  usage: 'weight <node|upstream> <number> [--json]',
  summary: 'gives a node or upstream more or fewer users than the others',
  about:
    'A node with weight 2 gets twice as many users as one with the default weight 1. Limpet moves only as many sessions as needed, with their data. For an upstream, the weight sets the share of new users, and may be 0. A node keeps its weight until you stop the cluster.',
  words: [2, 2],
  wordName: 'a node or upstream and its weight',
  examples: [
    ['limpet weight n1 0.5', 'half as many users as the others'],
    ['limpet weight n1 1', 'restores the default'],
    ['limpet weight shop/n2 0', 'no new users for this upstream'],
  ],
  async run(call) {
    const node = await readTarget(call);
    const [, written = ''] = call.words;
    const value = /^\d{1,3}(\.\d{1,3})?$/.test(written) ? Number(written) : null;
    if (value === null) throw usageError(`"${written}" is not a weight: pass a number such as 2 or 0.5`);
    return runToCompletion(call, {
      question: 'weigh',
      body: { node, weight: value },
      isDone: ({ nodes, settled }) => !nodes.some(({ id }) => id === node) || settled,
      describe: () => 'sessions move',
      done: `${node} has weight ${value}`,
    });
  },
});
