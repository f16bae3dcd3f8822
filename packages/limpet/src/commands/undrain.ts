import { type Command, clientOptions, jsonFlag } from '../command-line/command.ts';
import { findUpstream, readTarget } from '../command-line/find-upstream.ts';
import { describeMove, runToCompletion } from '../command-line/long-running-command.ts';

export const undrain: Command = {
  name: 'undrain',
  usage: 'undrain <node> [--json]',
  summary: 'returns a drained node to service, or cancels its drain',
  about:
    'Starts a drained node, or cancels a drain in progress. The command returns when the node is in the ring and has its share of the sessions. A drained upstream gets new users again.',
  words: [1, 1],
  wordName: 'a node',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [['limpet undrain n2', 'after limpet drain n2']],
  async run(call) {
    const node = await readTarget(call);
    return runToCompletion(call, {
      question: 'undrain',
      body: { node },
      isDone: (status) => {
        const { ring, next, settled } = status;
        return findUpstream(status, node)?.mode === 'serve' || (settled && next === null && ring.includes(node));
      },
      describe: describeMove,
      failure: ({ nodes }) => {
        const found = nodes.find(({ id }) => id === node);
        return found?.givenUp ? `${node} stays down: ${found.reason}` : null;
      },
      done: (status) => (findUpstream(status, node) === null ? `${node} is in the ring` : `${node} is back in service`),
    });
  },
};
