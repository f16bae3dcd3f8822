import { LimpetError } from '@limpet/core';
import { type Command, clientOptions, jsonFlag } from '../command-line/command.ts';
import { readTarget } from '../command-line/find-upstream.ts';
import { runToCompletion } from '../command-line/long-running-command.ts';

export const weight: Command = {
  name: 'weight',
  usage: 'weight <node|upstream> <number> [--json]',
  summary: 'gives a node or upstream more or fewer users than the others',
  about:
    'A node with weight 2 gets twice as many users as one with the default weight 1. Limpet moves only as many sessions as needed, with their data. For an upstream it is the share of new users, and may be 0. The weight survives a restart of the supervisor.',
  words: [2, 2],
  wordName: 'a node or upstream and its weight',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet weight n1 0.5', 'half as many users as the others'],
    ['limpet weight n1 1', 'restores the default'],
    ['limpet weight shop/n2 0', 'no new users for this upstream'],
  ],
  async run(call) {
    const node = await readTarget(call);
    const [, written = ''] = call.words;
    const value = /^\d{1,3}(\.\d{1,3})?$/.test(written) ? Number(written) : null;
    if (value === null)
      throw new LimpetError('LIMPET_USAGE', {
        problem: `"${written}" is not a weight: give a number such as 2 or 0.5`,
      });
    return runToCompletion(call, {
      question: 'weigh',
      body: { node, weight: value },
      isDone: ({ nodes, settled, next }) => !nodes.some(({ id }) => id === node) || (settled && next === null),
      describe: () => 'sessions move',
      done: `${node} has weight ${value}`,
    });
  },
};
