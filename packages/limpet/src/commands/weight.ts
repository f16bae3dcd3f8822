import { LimpetError } from '@limpet/core';
import { type Command, clientOptions, jsonFlag } from '../command-line/command.ts';
import { readNode, runToCompletion } from '../command-line/long-running-command.ts';

export const weight: Command = {
  name: 'weight',
  usage: 'weight <node> <number> [--json]',
  summary: 'gives a node more or fewer users than the others',
  about:
    'A node with weight 2 gets twice as many users as one with the default weight 1. Limpet moves only as many sessions as needed, with their data. The weight survives a restart of the supervisor.',
  words: [2, 2],
  wordName: 'a node and its weight',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet weight n1 0.5', 'half as many users as the others'],
    ['limpet weight n1 1', 'restores the default'],
  ],
  async run(call) {
    const node = readNode(call);
    const [, written = ''] = call.words;
    const value = /^\d{1,3}(\.\d{1,3})?$/.test(written) ? Number(written) : 0;
    if (value <= 0) throw new LimpetError('LIMPET_USAGE', { problem: `"${written}" is no weight: a number above 0` });
    return runToCompletion(call, {
      question: 'weigh',
      body: { node, weight: value },
      isDone: ({ settled, next }) => settled && next === null,
      describe: () => 'sessions move',
      done: `${node} has weight ${value}`,
    });
  },
};
